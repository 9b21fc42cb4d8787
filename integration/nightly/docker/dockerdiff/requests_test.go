package dockerdiff

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/muster/muster/integration/nodes"
)

// request is an entry of testdata/requests.yaml. In Send, Body and Until, ${NAME} is a value that was saved earlier.
type request struct {
	// Name identifies the request in differences.yaml and docker28.yaml.
	Name string
	// Send is the method and the path. Body is JSON.
	Send, Body string
	// Until repeats the request until the fields have these values. Lists are indexed by number.
	Until map[string]string
	// Save maps a name to a field. If the value is an ID, later responses show the name instead, up to the first dot.
	Save map[string]string
	// Error is a phrase that clients look for in the error message.
	Error string
}

// response is a daemon's response, as the text of each field.
type response map[string]string

func readYAML[T any](t *testing.T, path string) (v T) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	if err := decoder.Decode(&v); err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	return v
}

// daemon is one side of the comparison.
type daemon struct {
	t      *testing.T
	name   string
	client *http.Client
	saved  map[string]string
}

func newDaemon(t *testing.T, name, socket string) *daemon {
	t.Helper()
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	t.Cleanup(transport.CloseIdleConnections)
	return &daemon{t, name, &http.Client{Transport: transport, Timeout: 3 * time.Minute}, make(map[string]string)}
}

// run sends the requests, and returns the responses by the request's name.
func (d *daemon) run(requests []request) map[string]response {
	d.t.Helper()
	statuses, bodies := make([]int, len(requests)), make([]any, len(requests))
	for i, r := range requests {
		nodes.Eventually(d.t, fmt.Sprintf("%s to respond to %s", d.name, r.Name), 2*time.Minute, func() error {
			statuses[i], bodies[i] = d.send(r)
			return d.checkUntil(r, statuses[i], bodies[i])
		})
		for name, path := range r.Save {
			value, ok := fieldsOf(statuses[i], bodies[i], byIndex)[path]
			if !ok {
				d.t.Fatalf("the response of %s to %s lacks %s: %v", d.name, r.Name, path, bodies[i])
			}
			d.saved[name] = strings.Trim(value, `"`)
		}
	}
	all, mask := make(map[string]response), newMask(d.saved, requests)
	for i, r := range requests {
		all[r.Name] = mask.apply(fieldsOf(statuses[i], bodies[i], byName))
		if statuses[i] >= http.StatusBadRequest {
			message := fieldsOf(statuses[i], bodies[i], byName)["message"]
			d.t.Logf("%s: %s: %d %s", r.Name, d.name, statuses[i], message)
			all[r.Name] = response{"status": fmt.Sprint(statuses[i]), "phrase": fmt.Sprint(strings.Contains(message, r.Error))}
		}
	}
	return all
}

func (d *daemon) checkUntil(r request, status int, body any) error {
	fields := fieldsOf(status, body, byIndex)
	for path, want := range r.Until {
		if got := strings.Trim(fields[path], `"`); got != d.expand(want) {
			return fmt.Errorf("%s is %q, not %q, in %v", path, got, d.expand(want), body)
		}
	}
	return nil
}

func (d *daemon) expand(text string) string {
	return os.Expand(text, func(name string) string {
		if d.saved[name] == "" {
			d.t.Fatalf("no request has saved %s", name)
		}
		return d.saved[name]
	})
}

func (d *daemon) send(r request) (status int, body any) {
	d.t.Helper()
	method, path, _ := strings.Cut(d.expand(r.Send), " ")
	status, data := d.call(method, path, "application/json", strings.NewReader(d.expand(r.Body)))
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if err := decoder.Decode(&body); err != nil && len(data) > 0 {
		d.t.Fatalf("the response of %s to %s is not JSON: %q", d.name, r.Name, data)
	}
	return status, body
}

func (d *daemon) call(method, path, contentType string, body io.Reader) (status int, data []byte) {
	d.t.Helper()
	r, err := http.NewRequest(method, "http://daemon/v1.45"+path, body)
	if err != nil {
		d.t.Fatal(err)
	}
	r.Header.Set("Content-Type", contentType)
	resp, err := d.client.Do(r)
	if err != nil {
		d.t.Fatalf("%s: %v", d.name, err)
	}
	defer resp.Body.Close()
	if data, err = io.ReadAll(resp.Body); err != nil {
		d.t.Fatalf("%s: %s %s: %v", d.name, method, path, err)
	}
	return resp.StatusCode, data
}

// prepare creates a cluster and loads an image.
func (d *daemon) prepare(host *nodes.Node, archive string) {
	d.t.Helper()
	image, err := os.Open(archive)
	if err != nil {
		d.t.Fatal(err)
	}
	defer image.Close()
	cluster := fmt.Sprintf(`{"ListenAddr":"0.0.0.0:2377","AdvertiseAddr":"%s"}`, host.Addr)
	if status, data := d.call(http.MethodPost, "/swarm/init", "application/json", strings.NewReader(cluster)); status != http.StatusOK {
		d.t.Fatalf("%s: swarm init: %s", d.name, data)
	}
	if status, data := d.call(http.MethodPost, "/images/load", "application/x-tar", image); status != http.StatusOK {
		d.t.Fatalf("%s: load: %s", d.name, data)
	}
}
