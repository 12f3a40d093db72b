// Package shop has two small programs. With BROKEN=1, each has a bug that only a fault shows.
package shop

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"time"
)

const (
	leaseSeconds = 2
	heartbeat    = 100 * time.Millisecond
)

var isBroken = os.Getenv("BROKEN") == "1"

// A Registry lists running services in etcd.
type Registry struct{ URL string }

// An Entry disappears when its lease expires.
type Entry struct{ Address, Lease string }

type fields map[string]any

type reply struct {
	ID     string
	Result struct{ TTL string }
	Kvs    []struct {
		Value []byte
		Lease string
	}
}

// Announce keeps a service registered until stop is called.
func (r Registry) Announce(name, address string) (stop func()) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		lease := ""
		for ctx.Err() == nil {
			if lease == "" {
				lease = r.register(name, address)
			} else if hasExpired := r.renew(lease); hasExpired {
				lease = ""
			}
			time.Sleep(heartbeat)
		}
	}()
	return stop
}

// register returns the lease, or "" after an error.
func (r Registry) register(name, address string) string {
	lease, err := r.post("lease/grant", fields{"TTL": leaseSeconds})
	if err != nil {
		return ""
	}
	if _, err := r.post("kv/put", fields{"key": []byte(name), "value": []byte(address), "lease": lease.ID}); err != nil {
		return ""
	}
	return lease.ID
}

func (r Registry) renew(lease string) (hasExpired bool) {
	renewal, err := r.post("lease/keepalive", fields{"ID": lease})
	if isBroken {
		// The bug: etcd also answers "200 OK" for a lease that has expired.
		return false
	}
	return err == nil && renewal.Result.TTL == ""
}

// Find returns an empty entry if the service is not registered or etcd is unavailable.
func (r Registry) Find(name string) Entry {
	found, err := r.post("kv/range", fields{"key": []byte(name)})
	if err != nil || len(found.Kvs) == 0 {
		return Entry{}
	}
	return Entry{Address: string(found.Kvs[0].Value), Lease: found.Kvs[0].Lease}
}

func (r Registry) post(path string, request fields) (reply, error) {
	var result reply
	body, err := json.Marshal(request)
	if err != nil {
		return result, err
	}
	client := http.Client{Timeout: 2 * time.Second}
	response, err := client.Post(r.URL+"/v3/"+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return result, fmt.Errorf("%s: %s", path, response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}
