package autoscale

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"

	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// maxResponseSize is the maximum size of a server's response, in bytes.
const maxResponseSize = 1 << 20

// query returns the current value of a metric, using an instant query:
// https://prometheus.io/docs/prometheus/latest/querying/api/#instant-queries
func query(ctx context.Context, client *http.Client, m *clusterpb.ExternalMetric) (float64, error) {
	u, err := url.Parse(m.GetServer())
	if err != nil {
		return 0, err
	}
	u.RawQuery = url.Values{"query": {m.GetQuery()}}.Encode()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u.JoinPath("api/v1/query").String(), nil)
	if err != nil {
		return 0, err
	}
	response, err := client.Do(request)
	if err != nil {
		// Unwrap the error, so that the message omits the full URL.
		return 0, fmt.Errorf("ask %s: %w", u.Host, errors.Unwrap(err))
	}
	defer response.Body.Close()
	var resp struct {
		Status, Error string
		Data          result
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxResponseSize)).Decode(&resp)
	switch {
	case resp.Error != "":
		return 0, fmt.Errorf("%s rejected the query: %q", u.Host, text.Clean(resp.Error, 200))
	case response.StatusCode != http.StatusOK:
		return 0, fmt.Errorf("%s returned HTTP status %d", u.Host, response.StatusCode)
	case err != nil || resp.Status != "success":
		return 0, fmt.Errorf("the response from %s is not a Prometheus result of at most 1 MiB", u.Host)
	}
	return resp.Data.sum()
}

// result is the result of a query.
type result struct {
	ResultType string
	Result     json.RawMessage
}

// sum adds up the series. An empty result is an error, not 0: a mistyped name or a failed exporter
// must not scale a service down.
func (r result) sum() (total float64, err error) {
	series := make([]struct{ Value [2]any }, 1) // each value is a timestamp and a number encoded as a string
	switch r.ResultType {
	case "scalar":
		err = json.Unmarshal(r.Result, &series[0].Value)
	case "vector":
		err = json.Unmarshal(r.Result, &series)
	default:
		return 0, fmt.Errorf("the query returned a %s, not a scalar or an instant vector", text.Quote(r.ResultType))
	}
	if err != nil {
		return 0, fmt.Errorf("read the result of the query: %w", err)
	}
	if len(series) == 0 {
		return 0, errors.New(`the query matches no series; append "or vector(0)" if that means no load`)
	}
	for _, s := range series {
		written, _ := s.Value[1].(string)
		v, err := strconv.ParseFloat(written, 64)
		if total += v; err != nil || v < 0 || math.IsNaN(total) || math.IsInf(total, 0) {
			return 0, fmt.Errorf("the query returned %s, not a number of 0 or more", text.Quote(written))
		}
	}
	return total, nil
}
