module shop

go 1.19

require stormglass v0.0.0

replace stormglass => ../../../harness/testing/go
