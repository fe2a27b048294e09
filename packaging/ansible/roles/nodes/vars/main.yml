---
# The token for each file that the response names.
__holdfast_arbiter_tokens: >-
  {{ dict(__holdfast_plan.new_arbiters | map(attribute="file")
          | zip(__holdfast_made.results | map(attribute="token"))) }}
