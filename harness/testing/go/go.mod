module stormglass

go 1.19
