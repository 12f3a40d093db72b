package stormglass_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"stormglass"
)

func TestARunningStubLosesAnAnswer(t *testing.T) {
	stub := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(stub.Close)
	mail := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(mail.Close)
	storm := stormglass.Start(t, "pay="+stub.URL+"/v1 mail="+mail.Listener.Addr().String(), stormglass.Out(t.TempDir()))
	client := http.Client{Timeout: 30 * time.Second}
	post := func(name string) error {
		response, err := client.Post(storm.URL(name), "text/plain", nil)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	storm.Fault("network:reset@pay", func() {
		check(t, post("mail"))
		if post("pay") == nil {
			t.Fatal("the answer has arrived")
		}
	}, stormglass.When("after:call"))
	check(t, post("pay"))
}
