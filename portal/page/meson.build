# The files of the customer's page. The portal embeds them, and serves each under its base name.
portal_page_files = files(
  '../../console/dom.js',
  'actions.js',
  'api.js',
  'attempts.js',
  'brand.js',
  'catalog.js',
  'condition.js',
  'controls.js',
  'editor.js',
  'endpoints.js',
  'index.html',
  'link.js',
  'parts.js',
  'portal.css',
  'portal.js',
  'redraw.js',
)
