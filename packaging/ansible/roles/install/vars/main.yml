---
__holdfast_package_copy: /var/cache/holdfast-package{{ holdfast_package_file | splitext | last }}
