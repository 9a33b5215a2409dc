package httpserver_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

func TestHosts(t *testing.T) {
	handler := httpserver.Hosts{"gateway"}.Protect(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for host, want := range map[string]int{
		"gateway:8080":           http.StatusOK,
		"Gateway":                http.StatusOK,
		"localhost:8080":         http.StatusOK,
		"127.0.0.1:8080":         http.StatusOK,
		"[::1]:8080":             http.StatusOK,
		"[::1]":                  http.StatusOK,
		"evil.example:8080":      http.StatusMisdirectedRequest,
		"evil":                   http.StatusMisdirectedRequest,
		"localhost.evil.example": http.StatusMisdirectedRequest,
		"127.0.0.1.evil.example": http.StatusMisdirectedRequest,
	} {
		t.Run(host, func(t *testing.T) {
			request := httptest.NewRequest(http.MethodGet, "/", nil)
			request.Host = host
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, request)
			require.Equal(t, want, response.Code)
		})
	}
}

func TestHostsThatCannotMatchAreRejected(t *testing.T) {
	for _, name := range []string{"https://shop.example", "shop.example:8080", "*.example"} {
		require.ErrorIs(t, httpserver.Hosts{name}.Check(), event.ErrConfig, name)
	}
}
