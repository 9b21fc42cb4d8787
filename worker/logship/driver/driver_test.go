package driver

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-msgpack/v2/codec"
	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/integration/needs"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/logdriver"
)

var (
	noon   = time.Date(2026, 1, 2, 12, 0, 0, 123456789, time.UTC)
	source = Source{ID: "t1", Name: "web.1.t1", Image: "nginx", Service: "web", Node: "node1", Tag: "shop", Attrs: map[string]string{"a.team": `x"]`}}
	sample = []Line{{At: noon, Text: []byte("hello")}, {At: noon, Stderr: true, Text: []byte("oo"), Piece: &Piece{ID: "p", Ordinal: 1}}}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// open creates a driver from "NAME KEY=VALUE ...".
func open(t *testing.T, format string, args ...any) Driver {
	t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	spec := &clusterpb.LogDriver{Name: words[0]}
	for _, word := range words[1:] {
		key, value, _ := strings.Cut(word, "=")
		logdriver.Set(spec, key, value)
	}
	cfg, err := logdriver.Parse(spec)
	must(t, err)
	d, err := New(cfg, source, t.TempDir())
	must(t, err)
	t.Cleanup(d.Close)
	return d
}

// serve calls handle for one connection after another, and returns the address.
func serve(t *testing.T, handle func(net.Conn)) net.Addr {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			handle(conn)
			_ = conn.Close()
		}
	}()
	return l.Addr()
}

func gunzip(t *testing.T, packed []byte) []byte {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(packed))
	must(t, err)
	plain, err := io.ReadAll(r)
	must(t, err)
	return plain
}

// The write itself succeeds, because the sender's kernel buffers the data even though the receiver does not read it.
func TestUnacknowledgedWriteIsNotDelivered(t *testing.T) {
	needs.NativeCPU(t, "TCP_INFO")
	t.Parallel()
	addr := serve(t, func(conn net.Conn) {
		_ = conn.(*net.TCPConn).SetReadBuffer(4096)
		<-t.Context().Done()
	})
	lines := slices.Repeat([]Line{{Text: make([]byte, 16<<10)}}, 32)
	err := open(t, "fluentd fluentd-address=%s fluentd-write-timeout=200ms", addr).Send(t.Context(), lines)
	if !errors.Is(err, context.DeadlineExceeded) && !os.IsTimeout(err) {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestFluentd(t *testing.T) {
	t.Parallel()
	type entry struct {
		Time   codec.RawExt
		Record map[string]string
	}
	type message struct {
		Tag     string
		Entries []entry
		Options map[string]string
	}
	received := make(chan message, 2)
	addr := serve(t, func(conn net.Conn) {
		var m message
		if err := codec.NewDecoder(conn, &codec.MsgpackHandle{}).Decode(&m); err != nil {
			t.Error(err)
		}
		if received <- m; len(received) == 2 {
			_ = codec.NewEncoder(conn, &codec.MsgpackHandle{}).Encode(map[string]string{"ack": m.Options["chunk"]})
		}
	})
	d := open(t, "fluentd fluentd-address=%s fluentd-request-ack=true fluentd-sub-second-precision=true", addr)
	if d.Send(t.Context(), sample) == nil {
		t.Fatal("lines count as delivered without an acknowledgement")
	}
	must(t, d.Send(t.Context(), sample))
	m := <-received
	at := codec.RawExt{Data: []byte{0x69, 0x57, 0xb3, 0x40, 0x07, 0x5b, 0xcd, 0x15}}
	equal(t, m.Tag, "shop")
	equal(t, m.Entries, []entry{
		{at, map[string]string{"a.team": `x"]`, "container_id": "t1", "container_name": "/web.1.t1", "source": "stdout", "log": "hello"}},
		{at, map[string]string{
			"a.team": `x"]`, "container_id": "t1", "container_name": "/web.1.t1", "source": "stderr", "log": "oo",
			"partial_message": "true", "partial_id": "p", "partial_ordinal": "1", "partial_last": "false",
		}},
	})
}

func TestOTLP(t *testing.T) {
	bodies := make(chan []byte, 1)
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		equal(t, []string{r.URL.Path, r.Header.Get("Authorization"), r.Header.Get("Content-Type"), r.Header.Get("Content-Encoding")},
			[]string{"/v1/logs", "Basic YQ==", "application/x-protobuf", "gzip"})
		body, _ := io.ReadAll(r.Body)
		bodies <- body
	}))
	defer server.Close()
	d := open(t, "otlp otlp-endpoint=%s otlp-tls-skip-verify=true compress=true otlp-headers=Authorization=Basic%%20YQ==", server.URL)
	must(t, d.Send(t.Context(), []Line{{At: noon, Stderr: true, Text: []byte("bad \xff")}}))
	var req collector.ExportLogsServiceRequest
	must(t, proto.Unmarshal(gunzip(t, <-bodies), &req))
	record := req.ResourceLogs[0].ScopeLogs[0].LogRecords[0]
	attrs := make(map[string]string)
	for _, a := range slices.Concat(req.ResourceLogs[0].Resource.Attributes, record.Attributes) {
		attrs[a.Key] = a.Value.GetStringValue()
	}
	equal(t, record.Body.GetStringValue(), "bad \uFFFD")
	equal(t, record.TimeUnixNano, uint64(noon.UnixNano()))
	equal(t, attrs, map[string]string{
		"service.name": "web", "service.instance.id": "t1", "host.name": "node1", "container.id": "t1", "container.name": "web.1.t1",
		"container.image.name": "nginx", "tag": "shop", "a.team": `x"]`, "log.iostream": "stderr",
	})
}

func TestOTLPFailures(t *testing.T) {
	partial, err := proto.Marshal(&collector.ExportLogsServiceResponse{PartialSuccess: &collector.ExportLogsPartialSuccess{RejectedLogRecords: 1}})
	must(t, err)
	for status, want := range map[int]int{200: 1, 400: 2, 413: 2, 307: 0, 401: 0, 429: 0, 503: 0} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			equal(t, r.URL.Path, "/v1/logs")
			w.Header().Set("Location", "/elsewhere")
			w.Header().Set("Retry-After", "30")
			w.WriteHeader(status)
			_, _ = w.Write(partial)
		}))
		err := open(t, "otlp otlp-endpoint=%s", server.URL).Send(t.Context(), sample)
		server.Close()
		rejected := &RejectedError{}
		if errors.As(err, &rejected); err == nil || rejected.Lines != want || rejected.TooLarge != (status == 413) {
			t.Errorf("HTTP %d: got %v and %d lines rejected, want an error and %d", status, err, rejected.Lines, want)
		}
		if retry, ok := errors.AsType[*StatusError](err); want == 0 && (!ok || retry.RetryAfter != 30*time.Second) {
			t.Errorf("HTTP %d: got %#v, want the delay of Retry-After", status, err)
		}
	}
}

func TestJSONFile(t *testing.T) {
	d := open(t, "json-file max-size=16k max-file=1").(*jsonFile)
	must(t, d.Send(t.Context(), sample))
	got, err := os.ReadFile(d.path)
	must(t, err)
	equal(t, string(got), `{"log":"hello\n","stream":"stdout","attrs":{"a.team":"x\"]","tag":"shop"},"time":"2026-01-02T12:00:00.123456789Z"}
{"log":"oo","stream":"stderr","attrs":{"a.team":"x\"]","tag":"shop"},"time":"2026-01-02T12:00:00.123456789Z"}
`)
}

func TestJSONFileRotates(t *testing.T) {
	var lines []Line // each fills a file
	for _, letter := range []string{"a", "b", "c", "d"} {
		lines = append(lines, Line{Text: []byte(strings.Repeat(letter, 16<<10))})
	}
	for options, want := range map[string]map[string]byte{
		"max-file=1":               {"t1-json.log": 'd'},
		"max-file=3":               {"t1-json.log": 'd', "t1-json.log.1": 'c', "t1-json.log.2": 'b'},
		"max-file=3 compress=true": {"t1-json.log": 'd', "t1-json.log.1.gz": 'c', "t1-json.log.2.gz": 'b'},
	} {
		d := open(t, "json-file max-size=16k %s", options).(*jsonFile)
		must(t, d.Send(t.Context(), lines))
		paths, _ := filepath.Glob(d.path + "*")
		got := make(map[string]byte)
		for _, path := range paths {
			content, err := os.ReadFile(path)
			must(t, err)
			if filepath.Ext(path) == ".gz" {
				content = gunzip(t, content)
			}
			got[filepath.Base(path)] = content[len(`{"log":"`)]
		}
		equal(t, got, want)
	}
}
