package: lanemq
output: lanemq/client.go
generate:
  models: true
  client: true
output-options:
  include-tags: [messages]
  overlay:
    path: fractional-rates.yaml
compatibility:
  always-prefix-enum-values: true
