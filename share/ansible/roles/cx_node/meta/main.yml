---
dependencies:
  - cx_common
