---
holdfast_point: {}
