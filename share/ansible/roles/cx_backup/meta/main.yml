---
dependencies:
  - cx_settings
