package main

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/internal/wait"
)

const (
	messageInterval = 2 * time.Second
	loginPath       = "/login"
)

func (s server) serveHTTP(listener net.Listener) error {
	if s.WarmUpStatus == 0 {
		time.Sleep(s.WarmUp)
		return http.Serve(listener, s)
	}
	var warm atomic.Bool
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if warm.Load() {
			s.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(cmp.Or(s.WarmUpPaths[r.URL.Path], s.WarmUpStatus))
	})
	if s.Gap == 0 {
		time.AfterFunc(s.WarmUp, func() { warm.Store(true) })
		return http.Serve(listener, handler)
	}
	startPage := &http.Server{Handler: handler}
	time.AfterFunc(s.WarmUp, func() { startPage.Close() })
	_ = startPage.Serve(listener) // it ends with the warm-up
	time.Sleep(s.Gap)
	return http.ListenAndServe(s.address(), s)
}

// ServeHTTP responds as the application does after its warm-up.
func (s server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != healthy.HealthPath {
		if err := connect(r.Context(), s.Upstreams); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
	}
	w.Header().Set(healthy.IdentityHeader, s.identity)
	if status, ok := s.Paths[r.URL.Path]; ok {
		s.respond(w, status)
		return
	}
	switch r.URL.Path {
	case healthy.HealthPath, loginPath:
	case healthy.PollPath:
		wait.Sleep(r.Context(), healthy.PollTime)
	case healthy.EventsPath:
		sendEvents(w, r)
	case healthy.WebSocketPath:
		sendMessages(w, r)
	default:
		wait.Sleep(r.Context(), s.Latency)
		s.respond(w, cmp.Or(s.Status, http.StatusOK))
	}
}

func (s server) respond(w http.ResponseWriter, status int) {
	if status >= http.StatusMultipleChoices && status < http.StatusBadRequest {
		w.Header().Set("Location", cmp.Or(s.Location, loginPath))
	}
	w.WriteHeader(status)
}

func sendEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for {
		fmt.Fprint(w, "data: news\n\n")
		if http.NewResponseController(w).Flush() != nil || !wait.Sleep(r.Context(), messageInterval) {
			return
		}
	}
}

func sendMessages(w http.ResponseWriter, r *http.Request) {
	conn, err := websocket.Accept(w, r, nil)
	if err != nil {
		return // Accept has responded
	}
	defer func() { _ = conn.CloseNow() }()
	ctx := conn.CloseRead(r.Context())
	for {
		if conn.Write(ctx, websocket.MessageText, []byte("news")) != nil || !wait.Sleep(ctx, messageInterval) {
			return
		}
	}
}
