package shop

import (
	"testing"
	"time"

	"stormglass"
)

func TestRegistersAgainAfterAnOutage(t *testing.T) {
	storm := stormglass.Start(t, "etcd")
	registry := Registry{URL: storm.URL()}
	t.Cleanup(registry.Announce("shop", "shop-1:80"))
	var old Entry
	storm.Eventually(10*time.Second, func() bool {
		old = registry.Find("shop")
		return old.Address == "shop-1:80"
	})

	// The outage is longer than the lease. Heal waits for its end.
	storm.Inject("network:reset=100%/for=3s").Heal()

	storm.Eventually(10*time.Second, func() bool {
		entry := registry.Find("shop")
		return entry.Address == old.Address && entry.Lease != old.Lease
	})
}
