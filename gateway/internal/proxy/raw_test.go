package proxy_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"time"
)

// rawRequest writes bytes to a connection and reads the first response.
func rawRequest(t *testing.T, addr, text string) response {
	t.Helper()
	got, err := rawTry(t, addr, text)
	if err != nil {
		t.Fatalf("sending %q: %v", text, err)
	}

	return got
}

func rawTry(t *testing.T, addr, text string) (response, error) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return response{}, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	if _, err := io.WriteString(conn, text); err != nil {
		return response{}, err
	}

	return readResponse(bufio.NewReader(conn))
}

func readResponse(r *bufio.Reader) (response, error) {
	resp, err := http.ReadResponse(r, nil)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, body}, err
}
