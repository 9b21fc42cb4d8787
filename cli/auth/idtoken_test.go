package auth

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestRequestIDToken(t *testing.T) {
	runner := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer good" || r.FormValue("api-version") != "2.0" {
			http.Error(w, r.Header.Get("Authorization"), http.StatusForbidden)
			return
		}
		fmt.Fprintf(w, `{"value": "for-%s"}`, r.FormValue("audience"))
	}))
	defer runner.Close()
	url := runner.URL + "/token?api-version=2.0"
	if got, err := requestIDToken(t.Context(), runner.Client(), url, "good", "c1"); got != "for-c1" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	_, err := requestIDToken(t.Context(), runner.Client(), url, "hunter2", "c1")
	if got := fmt.Sprint(err); !strings.Contains(got, "status 403") || strings.Contains(got, "hunter2") {
		t.Errorf("with a wrong bearer token: %v", err)
	}
}

func TestRequestIDTokenRetriesTransientErrors(t *testing.T) {
	var requests atomic.Int32
	runner := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 1:
			w.WriteHeader(http.StatusServiceUnavailable)
		case 2:
			panic(http.ErrAbortHandler)
		case 3:
			fmt.Fprint(w, `{"value": "token"}`)
		default:
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer runner.Close()
	if got, err := requestIDToken(t.Context(), runner.Client(), runner.URL, "good", "c1"); got != "token" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := requestIDToken(t.Context(), runner.Client(), runner.URL, "bad", "c1"); err == nil || requests.Load() != 4 {
		t.Errorf("a rejection took %d requests: %v", requests.Load()-3, err)
	}
}
