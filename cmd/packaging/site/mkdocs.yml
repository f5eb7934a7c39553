# Configures `make site`. The menu is in hooks.py.
site_name: tallyfs
docs_dir: !ENV SITE_SOURCE
# Links name their .html file, so the site also works without a web server.
use_directory_urls: false
# The themes of MkDocs load scripts from a CDN, and their search needs a web server.
theme:
  name: null
  custom_dir: theme
  static_templates: [search.html]
hooks: [hooks.py]
