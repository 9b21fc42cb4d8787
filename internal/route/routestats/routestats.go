// Package routestats has the rules about the traffic of HTTP routes that the proxy, the managers and the clients share.
package routestats

import (
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/histogram"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// The time spans of a route's counts.
const (
	MinWindow     = 10 * time.Second
	DefaultWindow = 5 * time.Minute
	MaxWindow     = time.Hour
	// RecentWindow is the span that decides whether a route is failing.
	RecentWindow = 30 * time.Second
)

// Window returns the window of a request, or an InvalidArgument error.
func Window(d *durationpb.Duration) (time.Duration, error) {
	if d == nil {
		return DefaultWindow, nil
	}
	window := d.AsDuration()
	if window < MinWindow || window > MaxWindow {
		return 0, errtext.Invalidf("window %s: must be from 10s to 1h", window)
	}
	return window, nil
}

// Name identifies a route among the nodes.
func Name(host, path string, isExact bool) string {
	if isExact {
		return host + "=" + path
	}
	return host + path
}

// Errors returns the number of failed requests, including those that found no ready task.
func Errors(o *routestatspb.Outcomes) uint64 { return o.GetFailed() + o.GetUnavailable() }

// ErrorShare returns the share of errors among the requests that depended on the tasks, from 0 to 1.
func ErrorShare(c *routestatspb.Counts) float64 {
	failed := Errors(c.GetOutcomes())
	return float64(failed) / float64(max(1, failed+c.GetOutcomes().GetServed()))
}

// Summary is the text form of a route's counts. Without requests, the latencies are "-".
type Summary struct {
	Requests, Rate, ClientErrors, Errors, ErrorPercent string
	P50, P95, P99                                      string
}

// Summarize formats counts, which may be nil. The share of errors refers to the requests that depended on the tasks.
func Summarize(c *routestatspb.Counts) Summary {
	const clientErrorClass = 4
	var clientErrors uint64
	if len(c.GetResponses()) > clientErrorClass {
		clientErrors = c.GetResponses()[clientErrorClass]
	}
	failed := Errors(c.GetOutcomes())
	return Summary{
		Requests: strconv.FormatUint(c.GetRequests(), 10), Rate: fmt.Sprintf("%.2f/s", c.GetRequestsPerSecond()),
		ClientErrors: strconv.FormatUint(clientErrors, 10), Errors: strconv.FormatUint(failed, 10),
		ErrorPercent: fmt.Sprintf("%.1f%%", 100*ErrorShare(c)),
		P50:          quantile(c, 0.5), P95: quantile(c, 0.95), P99: quantile(c, 0.99),
	}
}

func quantile(c *routestatspb.Counts, q float64) string {
	switch d, isBounded := estimate(c, q); {
	case c.GetRequests() == 0:
		return "-"
	case isBounded:
		return Latency(d)
	default:
		return ">" + Latency(d)
	}
}

// Quantile estimates a latency. It is 0 without requests, and at most the last bound of the histogram.
func Quantile(c *routestatspb.Counts, q float64) time.Duration {
	d, _ := estimate(c, q)
	return d
}

// estimate interpolates a latency within its bucket. isBounded is false if it exceeds the last bucket.
func estimate(c *routestatspb.Counts, q float64) (d time.Duration, isBounded bool) {
	if c.GetRequests() == 0 {
		return 0, true
	}
	var (
		rank, below = q * float64(c.GetRequests()), 0.0
		lower       time.Duration
	)
	for i, n := range c.GetDurations() {
		atMost, upper := float64(n), histogram.Bound(i)
		if atMost >= rank {
			return lower + time.Duration(float64(upper-lower)*(rank-below)/(atMost-below)), true
		}
		below, lower = atMost, upper
	}
	return lower, false
}

// Latency formats the duration of a request without insignificant digits.
func Latency(d time.Duration) string {
	switch ms := d.Seconds() * 1000; {
	case d >= time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d >= 10*time.Millisecond:
		return fmt.Sprintf("%.0fms", ms)
	default:
		return fmt.Sprintf("%.1fms", ms)
	}
}
