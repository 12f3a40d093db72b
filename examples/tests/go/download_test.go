package shop

import (
	"os"
	"testing"
	"time"

	"stormglass"
)

func TestASlowDownloadKeepsItsDeadline(t *testing.T) {
	storm := stormglass.Start(t, "files.toml")
	// The file has 100 kB, and so takes 5 s.
	storm.Inject("network:rate=160kbit@files")
	if file, err := Download(storm.URL(), time.Second); !os.IsTimeout(err) {
		t.Fatalf("expected a timeout, got %d bytes and the error %v", len(file), err)
	}
}
