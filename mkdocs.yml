# The manual as a site: `mkdocs serve`, or `mkdocs build --strict`. Needs Debian's mkdocs and mkdocs-material.
site_name: Rowbell
site_dir: .rowbell/site
hooks: [dev/manual_site.py]   # chooses the pages, and makes the navigation
theme:
  name: material
  font: false                 # the site loads nothing from other hosts
  features: [navigation.tabs]
markdown_extensions:
  - toc: {permalink: true}
  - codehilite: {guess_lang: false, css_class: highlight}
