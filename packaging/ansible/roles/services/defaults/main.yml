---
holdfast_pool: []
holdfast_services: []
holdfast_allow_removal: []
