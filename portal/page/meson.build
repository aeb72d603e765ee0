# The files of the customer's page. The portal embeds them, and serves each under its base name.
portal_page_files = files(
  '../../console/dom.js',
  'index.html',
)
