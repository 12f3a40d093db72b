package shop

import (
	"io"
	"net/http"
	"time"
)

// Download returns a file, or fails when the limit has passed.
func Download(url string, limit time.Duration) ([]byte, error) {
	client := http.Client{Timeout: limit}
	if isBroken {
		// The bug: this limit does not cover the body.
		client = http.Client{Transport: &http.Transport{ResponseHeaderTimeout: limit}}
	}
	response, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}
