---
holdfast_point: "{{ inventory_hostname }}"
