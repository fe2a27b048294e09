---
galaxy_info:
  author: The Holdfast authors
  description: Fill the pool, and apply services
  license: Apache-2.0
  min_ansible_version: "2.14"
  platforms:
    - name: Debian
      versions:
        - all
