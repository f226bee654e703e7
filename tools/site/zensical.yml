# build.py adds `nav`, and runs Zensical on a copy of this file in bin/.
site_name: Creto
docs_dir: site-source
site_dir: site
use_directory_urls: false
theme:
  font: false # the default fonts come from Google
  features: [content.code.copy, navigation.footer, search.highlight]
# Only what GitHub also renders. Mermaid diagrams stay text, because their script comes from a CDN.
markdown_extensions: [tables, {toc: {permalink: true}}, pymdownx.highlight, pymdownx.superfences]
