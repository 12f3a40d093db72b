// Package stormglass starts real servers for a Go test, and injects faults into them.
//
//	func TestAPausedCacheTimesOut(t *testing.T) {
//		storm := stormglass.Start(t, "redis")
//		storm.Fault("pause", func() {
//			if ping(storm.Address()) == nil {
//				t.Fatal("a paused Redis has answered")
//			}
//		})
//	}
//
// [Start] gives a test its own servers. Subtests share those of [Share], and a package those of [Deploy].
// The program is $STORMGLASS, or else `stormglass` in PATH.
// On other systems than Linux, these tests are skipped, or fail if $CI is set.
package stormglass
