---
holdfast_documents: []
holdfast_preflight: stop
holdfast_open_firewall: false
