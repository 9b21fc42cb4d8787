package health

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/internal/volume/freeze"
	"github.com/muster/muster/internal/wait"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/worker/internal/execstart"
)

// unknown is the exit code of a check that timed out or could not run.
const unknown = -1

// maxHeader limits the size of a response header, in bytes. The rest of the response is not read.
const maxHeader = 256 << 10

const maxRedirects = 10

// Exec runs argv inside the task's container.
type Exec func(ctx context.Context, taskID string, argv []string) (status int32, output string, err error)

// Checker performs one task's checks.
type Checker struct {
	TaskID string
	// Check has all defaults filled in.
	Check *clusterpb.HealthCheck
	// Addresses are the task's addresses. HTTP and TCP checks use the first address.
	Addresses []string
	Exec      Exec
	// Dial replaces net.Dialer if it is not nil.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// FollowRedirects follows HTTP redirects to the same address, as the kubelet does.
	FollowRedirects bool
	// Freezes measures the time for which snapshots freeze the task. It may be nil.
	Freezes freeze.Meter

	// anyStatus accepts every HTTP response.
	anyStatus bool
}

// Run runs checks until ctx is done or the task becomes unhealthy, and calls changed after every result. A check has no
// result if the runtime was unavailable.
func (c *Checker) Run(ctx context.Context, t *Tracker, changed func(*Tracker)) {
	timer := time.NewTimer(t.plan(time.Now()))
	defer timer.Stop()
	start, frozen := t.start, freeze.Stopwatch(c.Freezes, c.TaskID)
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if t.state == clusterpb.HealthStatus_STATE_STARTING {
			t.start = start.Add(frozen()) // a freeze does not use up the start period
		}
		r, ok := c.runOnce(ctx)
		if ctx.Err() != nil {
			return // the task is stopping, so a failure does not count
		}
		if !ok {
			timer.Reset(t.plan(time.Now()))
			continue
		}
		state := t.Next(r)
		changed(t)
		if state == clusterpb.HealthStatus_STATE_UNHEALTHY {
			return
		}
		timer.Reset(t.plan(time.Now()))
	}
}

// runOnce performs one check within its timeout. ok is false if the runtime was unavailable or its directory was full,
// because that does not reflect the task's health. Nor does a failure during a freeze, or the time to start a command.
func (c *Checker) runOnce(ctx context.Context) (r Result, ok bool) {
	timeout := c.Check.GetTimeout().AsDuration()
	frozen := freeze.Stopwatch(c.Freezes, c.TaskID)
	ctx, starting := execstart.Measure(ctx)
	ctx, cancel := wait.WithTimeoutExcluding(ctx, timeout, func() time.Duration { return frozen() + starting() })
	defer cancel()
	r.Start = time.Now()
	code, output, err := c.perform(ctx)
	r.End = time.Now()
	switch {
	case errdefs.IsUnavailable(err), errors.Is(err, diskspace.ErrRunDirFull):
		return r, false
	case err == nil && code == 0:
		// The check passed, even if its background processes keep running past the timeout.
		r.Output = output
	case ctx.Err() != nil:
		r.ExitCode, r.Output = unknown, fmt.Sprintf("Health check exceeded timeout (%v)", timeout) // Docker's text
		if len(c.Check.GetTest()) > 0 && output != "" {
			r.Output += ": " + output
		}
	case frozen() > 0:
		return r, false // the command may have a timeout of its own
	case err != nil:
		r.ExitCode, r.Output = unknown, err.Error()
	default:
		r.ExitCode, r.Output = code, output
	}
	return r, true
}

// RunHook performs the check once as the action of a hook, without a timeout of its own. As in Kubernetes, an HTTP
// request succeeds with any response.
func (c *Checker) RunHook(ctx context.Context) error {
	hook := *c
	hook.anyStatus = true
	code, output, err := hook.perform(ctx)
	switch output = strings.Join(strings.Fields(output), " "); {
	case err != nil || code == 0:
		return err
	case len(c.Check.GetTest()) == 0:
		return errors.New(output)
	}
	return errors.New(strings.TrimSuffix(fmt.Sprintf("exit status %d: %s", code, output), ": "))
}

func (c *Checker) perform(ctx context.Context) (int32, string, error) {
	switch {
	case c.Check.GetHttp() != "":
		return c.http(ctx, c.Check.GetHttp())
	case c.Check.GetTcp() != 0:
		return c.tcp(ctx, c.Check.GetTcp())
	case c.Check.GetGrpc() != "":
		return c.grpc(ctx, c.Check.GetGrpc())
	}
	argv, err := command(c.Check.GetTest())
	if err != nil {
		return 0, "", err
	}
	return c.Exec(ctx, c.TaskID, argv)
}

// command converts a test in Docker's format to a command line.
func command(test []string) ([]string, error) {
	if len(test) >= 2 {
		switch test[0] {
		case "CMD":
			return test[1:], nil
		case "CMD-SHELL":
			return []string{"/bin/sh", "-c", strings.Join(test[1:], " ")}, nil
		}
	}
	return nil, fmt.Errorf("health check %q is not [CMD, arg…] or [CMD-SHELL, line]: %w", test, errdefs.ErrInvalidArgument)
}

// http sends a GET request to the task's PORT[/PATH]. Any status below 400 is healthy.
func (c *Checker) http(ctx context.Context, target string) (int32, string, error) {
	host, err := c.address()
	if err != nil {
		return 0, "", err
	}
	at, err := spec.HTTPCheckURL(target, host)
	if err != nil {
		return 0, "", err
	}
	if c.Check.GetHttps() {
		at.Scheme = "https"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return 0, "", fmt.Errorf("health check http %q: %w", target, err)
	}
	for _, line := range c.Check.GetHeaders() {
		name, value, _ := strings.Cut(line, ":")
		req.Header.Add(name, strings.TrimSpace(value))
	}
	req.Host, req.Close = cmp.Or(req.Header.Get("Host"), req.Host), true
	client := http.Client{
		Transport: &http.Transport{
			DialContext: c.dial, DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeader,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, //nolint:gosec // no certificate names the task's address
		},
		CheckRedirect: c.checkRedirect,
	}
	resp, err := client.Do(req)
	if err != nil {
		return 1, err.Error(), nil //nolint:nilerr // the error is the check's result
	}
	_ = resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest && !c.anyStatus {
		return 1, fmt.Sprintf("GET %s: %s", at.RequestURI(), resp.Status), nil
	}
	return 0, resp.Status, nil
}

// checkRedirect makes a redirect that is not followed count as the response.
func (c *Checker) checkRedirect(next *http.Request, via []*http.Request) error {
	switch {
	case !c.FollowRedirects || next.URL.Hostname() != via[0].URL.Hostname():
		return http.ErrUseLastResponse
	case len(via) >= maxRedirects:
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	}
	return nil
}

// tcp tries to connect to a port of the task.
func (c *Checker) tcp(ctx context.Context, port uint32) (int32, string, error) {
	host, err := c.address()
	if err != nil {
		return 0, "", err
	}
	addr := net.JoinHostPort(host, strconv.FormatUint(uint64(port), 10))
	conn, err := c.dial(ctx, "tcp", addr)
	if err != nil {
		return 1, err.Error(), nil //nolint:nilerr // the error is the check's result
	}
	_ = conn.Close()
	return 0, "connected to " + addr, nil
}

// grpc queries the task's PORT[/SERVICE] with the gRPC health checking protocol. Only SERVING is healthy.
func (c *Checker) grpc(ctx context.Context, target string) (int32, string, error) {
	host, err := c.address()
	if err != nil {
		return 0, "", err
	}
	port, service, _ := strings.Cut(target, "/")
	conn, err := grpc.NewClient("passthrough:///"+net.JoinHostPort(host, port), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) { return c.dial(ctx, "tcp", addr) }))
	if err != nil {
		return 0, "", fmt.Errorf("health check grpc %q: %w", target, err)
	}
	defer conn.Close()
	resp, err := healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{Service: service})
	switch {
	case err != nil:
		return 1, err.Error(), nil
	case resp.GetStatus() != healthpb.HealthCheckResponse_SERVING:
		return 1, resp.GetStatus().String(), nil
	}
	return 0, resp.GetStatus().String(), nil
}

func (c *Checker) address() (string, error) {
	if len(c.Addresses) == 0 {
		return "", fmt.Errorf("health check: the task has no address: %w", errdefs.ErrFailedPrecondition)
	}
	return c.Addresses[0], nil
}

func (c *Checker) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.Dial != nil {
		return c.Dial(ctx, network, addr)
	}
	var d net.Dialer
	return d.DialContext(ctx, network, addr)
}
