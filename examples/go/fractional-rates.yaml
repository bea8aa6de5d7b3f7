# For programs that were written before a rate could be a fraction, the document declares some rates as int64.
overlay: 1.0.0
info:
  title: Rates as float64
  version: 1.0.0
actions:
  - target: $.components.schemas.*.properties.*['x-go-type']
    remove: true
