package twins

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/muster/muster/integration/healthy"
	"github.com/muster/muster/integration/nodes/fleet"
)

const (
	probeTimeout = 5 * time.Second
	// streamTime is how long a client keeps a stream open. It exceeds the drain timeout.
	streamTime = 15 * time.Second
	// leaveTime is how long an impatient client waits for a long poll.
	leaveTime = 2 * time.Second
)

// target is an endpoint as its clients reach it. Each probe uses a new connection, so that nothing is retried.
type target struct {
	healthy.Endpoint
	address string
	dial    fleet.Dialer
}

func (d *deployment) target(e healthy.Endpoint) target {
	to := target{e, d.host(e) + ":80", fleet.RoundRobin(&d.Clients[0].Namespace, d.Nodes[:entryNodes]...)}
	switch e.Access {
	case healthy.Routed:
	case healthy.Published:
		to.address = net.JoinHostPort(d.host(e), strconv.Itoa(d.publishedPort(e)))
	case healthy.ByName:
		to.address, to.dial = net.JoinHostPort(d.service, strconv.Itoa(e.Port)), d.dialByName
	}
	return to
}

func (c *cluster) dialByName(ctx context.Context, protocol, address string) (net.Conn, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	addrs, rcode, err := fleet.LookUp(c.neighbor, name)
	if err != nil {
		return nil, err
	}
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%s has no address: %s", name, rcode)
	}
	return c.neighbor.Dial(ctx, protocol, net.JoinHostPort(addrs[0], port))
}

// reporter receives the identity of the replica that has served a probe, or the probe's error.
type reporter func(identity string, err error)

// probe reports once. A probe of a stream reports when the stream has opened, and then keeps reading.
func (to target) probe(ctx context.Context, report reporter) {
	timeout := map[healthy.Protocol]time.Duration{
		healthy.LongPoll: healthy.PollTime, healthy.Events: streamTime, healthy.WebSocket: streamTime,
	}[to.Protocol]
	ctx, cancel := context.WithTimeout(ctx, timeout+probeTimeout)
	defer cancel()
	switch to.Protocol {
	case healthy.HTTP:
		to.get(ctx, to.Path, report)
	case healthy.LongPoll:
		to.get(ctx, healthy.PollPath, report)
	case healthy.Events:
		to.get(ctx, healthy.EventsPath, report)
	case healthy.WebSocket:
		to.readMessages(ctx, report)
	case healthy.GRPC:
		report(to.call(ctx))
	case healthy.TCP, healthy.UDP:
		report(to.readLine(ctx))
	}
}

// abandonPoll is a client that leaves before the response.
func (to target) abandonPoll(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTime)
	defer cancel()
	to.get(ctx, healthy.PollPath, func(string, error) {})
}

func (to target) httpClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: to.dial, DisableKeepAlives: true}}
}

// identityOf accepts any status that the application sends after its warm-up.
func identityOf(response *http.Response) (string, error) {
	identity := response.Header.Get(healthy.IdentityHeader)
	if identity == "" {
		return "", fmt.Errorf("the status is %s, and not from a running application", response.Status)
	}
	return identity, nil
}

func (to target) get(ctx context.Context, path string, report reporter) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+to.address+path, nil)
	if err != nil {
		report("", err)
		return
	}
	response, err := to.httpClient().Do(request)
	if err != nil {
		report("", err)
		return
	}
	defer response.Body.Close()
	if to.Strict && response.StatusCode >= http.StatusBadRequest {
		report("", fmt.Errorf("the status is %s", response.Status))
		return
	}
	report(identityOf(response))
	_, _ = io.Copy(io.Discard, response.Body) // a stream ends with its task, or with the context
}

func (to target) readMessages(ctx context.Context, report reporter) {
	options := &websocket.DialOptions{HTTPClient: to.httpClient()}
	url := "ws://" + to.address + healthy.WebSocketPath
	conn, response, err := websocket.Dial(ctx, url, options) //nolint:bodyclose // conn owns the body
	if err != nil {
		report("", err)
		return
	}
	defer func() { _ = conn.CloseNow() }()
	report(identityOf(response))
	for err == nil {
		_, _, err = conn.Read(ctx)
	}
}

func (to target) call(ctx context.Context) (string, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) { return to.dial(ctx, "tcp", address) }
	conn, err := grpc.NewClient("passthrough:///"+to.address,
		grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	var header metadata.MD
	_, err = grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{}, grpc.Header(&header))
	return strings.Join(header.Get(healthy.IdentityHeader), ""), err
}

func (to target) readLine(ctx context.Context) (string, error) {
	conn, err := to.dial(ctx, transport(to.Endpoint), to.address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { conn.Close() })
	if to.Protocol == healthy.UDP {
		if _, err := conn.Write([]byte("?")); err != nil {
			return "", err
		}
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(line), err
}
