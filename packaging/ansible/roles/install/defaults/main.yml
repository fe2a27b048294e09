---
holdfast_package_file: ""
holdfast_package: holdfast
holdfast_package_state: present
