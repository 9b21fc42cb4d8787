// Package secretdriver fetches externally stored secrets from plugins that implement Docker's
// secret provider protocol: JSON over HTTP on a unix socket
// (github.com/docker/go-plugins-helpers/secrets).
package secretdriver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/internal/quota"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
)

const (
	// maxError limits the length of a forwarded plugin error, in bytes.
	maxError = 512
	// maxCalls and maxCallsOfNode limit concurrent calls, so that one node cannot starve the others.
	maxCalls, maxCallsOfNode = 64, 8
	// startTimeout is how long to retry connecting to a restarting plugin.
	startTimeout = 5 * time.Second
)

// Drivers are the secret plugins on this host.
type Drivers struct {
	dir   string
	calls *quota.Quota
}

// In returns the drivers that listen in a directory, each on NAME.sock.
func In(dir string) Drivers { return Drivers{dir, quota.New(maxCalls, maxCallsOfNode)} }

// request identifies the requested secret and its consumer.
type request struct {
	SecretName                              string
	SecretLabels                            map[string]string
	ServiceID, ServiceName, ServiceHostname string
	ServiceLabels                           map[string]string
	TaskID, TaskName, TaskImage             string
	NodeID                                  string
}

// response is a plugin's response. It omits the protocol's DoNotReuse field, because no value is ever
// reused.
type response struct {
	Value []byte
	Err   string
}

// Get requests a secret's value for a task from the secret's driver. Any driver failure is
// FailedPrecondition, which rejects the task. Unavailable means that too many calls are in flight.
func (d Drivers) Get(ctx context.Context, secret *clusterpb.FileSpec, svc *clusterpb.Service, t *clusterpb.Task) ([]byte, error) {
	release, ok := d.calls.Take(t.GetNodeId())
	if !ok {
		return nil, fmt.Errorf("driver %s is busy with other tasks: %w", secret.GetDriver(), errdefs.ErrUnavailable)
	}
	defer release()
	value, err := callDriver(ctx, filepath.Join(d.dir, secret.GetDriver()+".sock"), request{
		SecretName: secret.GetName(), SecretLabels: secret.GetLabels(),
		ServiceID: t.GetServiceId(), ServiceName: t.GetServiceName(), ServiceHostname: t.GetSpec().GetHostname(), ServiceLabels: svc.GetSpec().GetLabels(),
		TaskID: t.GetId(), TaskName: pod.Name(t), TaskImage: pod.Main(t.GetSpec()).GetImage(), NodeID: t.GetNodeId(),
	})
	if err != nil {
		return nil, fmt.Errorf("driver %s on the leader: %s: %w", secret.GetDriver(), text.Clean(err.Error(), maxError), errdefs.ErrFailedPrecondition)
	}
	return value, nil
}

func callDriver(ctx context.Context, socket string, r request) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, file.DriverTimeout, fmt.Errorf("no response within %s", file.DriverTimeout))
	defer cancel()
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://plugin/SecretProvider.GetSecret", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/vnd.docker.plugins.v1.2+json")
	transport := &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			dial := func() (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", socket) }
			return wait.Retry(ctx, wait.Jittered(500*time.Millisecond, time.Minute), startTimeout, dial)
		},
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return read(resp)
}

// read decodes a plugin response. Errors never quote the body, which may contain the secret.
func read(resp *http.Response) ([]byte, error) {
	most := file.MaxSize(file.Secret)
	var r response
	err := json.NewDecoder(io.LimitReader(resp.Body, 2*int64(most))).Decode(&r) // base64 adds a third
	switch {
	case r.Err != "":
		return nil, errors.New(r.Err)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("it returned status %d", resp.StatusCode)
	case err != nil || len(r.Value) == 0 || len(r.Value) > most:
		return nil, fmt.Errorf("its response is not JSON with a Value of 1 byte to %d KiB", most>>10)
	}
	return r.Value, nil
}
