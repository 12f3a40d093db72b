package stormglass

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"testing"
)

// The module's tests imitate another system by setting this with the linker.
var system = runtime.GOOS

// ErrSkipped is the error of [Deployment.Endpoint] where fault tests are skipped, as on macOS and Windows.
var ErrSkipped = errors.New("Stormglass needs Linux, and this is " + system + "; run fault tests in a Linux container")

func isSupported() bool {
	return system == "linux" || os.Getenv("STORMGLASS") != ""
}

// skippedDeployment lets TestMain go on to the package's other tests.
func skippedDeployment() (*Deployment, error) {
	if os.Getenv("CI") != "" {
		// It is not wrapped, because a caller may ignore ErrSkipped.
		return nil, fmt.Errorf("%v (not skipped, because CI is set)", ErrSkipped)
	}
	return &Deployment{isSkipped: true}, nil
}

func (d *Deployment) skipIfUnsupported(t testing.TB) {
	t.Helper()
	if d.isSkipped {
		t.Skip(ErrSkipped)
	}
}
