package elastic

import (
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"github.com/cqrsflow/cqrsflow/event"
)

// A rejected login names the setting to check. It may be corrected at the server, so the request is worth repeating.
func TestRefusedLogin(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer node.Close()
	c, err := Connect(Config{URLs: []string{node.URL}, APIKey: "bm9ib2R5"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Do(t.Context(), esapi.InfoRequest{}, nil); !errors.Is(err, event.ErrUnavailable) ||
		!strings.Contains(err.Error(), "elasticsearch.api_key") {
		t.Errorf("%v", err)
	}
}

// A node with a certificate of a private authority is trusted only if Config.CA has that authority.
func TestCA(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("{}"))
	}))
	defer node.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
	connect := func(ca []byte) error {
		c, err := Connect(Config{URLs: []string{node.URL}, CA: ca})
		if err != nil {
			return err
		}
		defer c.Close()
		return c.Do(t.Context(), esapi.InfoRequest{}, nil)
	}
	if err := connect(ca); err != nil {
		t.Error(err)
	}

	if err := connect(nil); !errors.Is(err, event.ErrUnavailable) ||
		!strings.Contains(err.Error(), "elasticsearch.ca_file") {
		t.Errorf("without the authority: %v", err)
	}

	if err := connect([]byte("no PEM")); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "elasticsearch.ca_file") {
		t.Errorf("no authority: %v", err)
	}
}
