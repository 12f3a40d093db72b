package stormglass

// An Endpoint is where the test's process reaches a node. It stays valid when the node restarts.
type Endpoint struct {
	Node string
	// Address is "127.0.0.1:PORT".
	Address string
	Host    string
	Port    int
	// URL includes the login, if the target has one.
	URL string
	// Sentinel is nil unless the target is Redis with Sentinels.
	Sentinel *Sentinel
}

// Sentinel says how to ask the Sentinels of Redis for the primary.
type Sentinel struct {
	Name      string
	Addresses []string
	User      string
	Password  string
}

// A Verdict is the result of the background workload.
type Verdict struct {
	Valid bool
	// Verdict is "valid", "invalid", "unknown" or "not recovered".
	Verdict string
	// Anomaly names the first failure, such as "stale-read", or is empty.
	Anomaly string
	// Text has the lines to show with a failure.
	Text string
	// Report is the report's path, or empty.
	Report string
}

type outcome struct {
	Passed   bool
	Warnings []string
	Summary  string
	Text     string
}
