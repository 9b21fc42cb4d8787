package driver

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	collector "go.opentelemetry.io/proto/slim/otlp/collector/logs/v1"
	common "go.opentelemetry.io/proto/slim/otlp/common/v1"
	logs "go.opentelemetry.io/proto/slim/otlp/logs/v1"
	resource "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/retryafter"
	"github.com/muster/muster/proto/logdriver"
)

// maxResponse is how much of a response is read, in bytes.
const maxResponse = 64 << 10

// otlp sends OTLP/HTTP in binary protobuf (https://opentelemetry.io/docs/specs/otlp/),
// with the attribute names of OpenTelemetry's semantic conventions.
type otlp struct {
	cfg      logdriver.Config
	resource *resource.Resource
	// transport is used directly, without an http.Client, so that a redirect cannot send the headers to
	// another host. It is created on first use.
	transport *http.Transport
}

func newOTLP(cfg logdriver.Config, src Source) *otlp {
	attrs := map[string]string{
		"service.name": src.Service, "service.instance.id": src.ID, "host.name": src.Node,
		"container.id": src.ID, "container.name": src.Name, "container.image.name": src.Image,
	}
	maps.Copy(attrs, src.Details())
	o := &otlp{cfg: cfg, resource: &resource.Resource{}}
	for _, name := range slices.Sorted(maps.Keys(attrs)) {
		o.resource.Attributes = append(o.resource.Attributes, &common.KeyValue{Key: name, Value: stringValue(attrs[name])})
	}
	return o
}

// Send implements Driver.
func (o *otlp) Send(ctx context.Context, lines []Line) error {
	body, err := o.encode(lines)
	if err != nil {
		return err
	}
	status, header, respBody, err := o.post(ctx, body)
	if err != nil {
		o.Close() // the next attempt reads the certificates again
		return err
	}
	switch reason := fmt.Sprint("HTTP ", status, " ", http.StatusText(status)); {
	case status == http.StatusBadRequest, status == http.StatusRequestEntityTooLarge, status == http.StatusUnprocessableEntity:
		return &RejectedError{Lines: len(lines), Reason: reason, TooLarge: status == http.StatusRequestEntityTooLarge}
	case status/100 != 2:
		// Retry the batch. The OTLP spec calls for dropping the batch on 401, 404 or 500. However, the lines do not
		// cause those errors, and they can wait in the log files until the receiver is fixed.
		return &StatusError{Reason: reason, RetryAfter: retryafter.Of(header)}
	}
	var response collector.ExportLogsServiceResponse
	_ = proto.Unmarshal(respBody, &response) // on error, rely on the successful HTTP status
	if p := response.GetPartialSuccess(); p.GetRejectedLogRecords() > 0 {
		return &RejectedError{Lines: int(min(p.GetRejectedLogRecords(), int64(len(lines)))), Reason: p.GetErrorMessage()}
	}
	return nil
}

func (o *otlp) encode(lines []Line) ([]byte, error) {
	records := make([]*logs.LogRecord, len(lines))
	for i, l := range lines {
		at := uint64(l.At.UnixNano())
		attrs := []*common.KeyValue{{Key: "log.iostream", Value: stringValue(l.stream())}}
		if l.continued() { // mark a partial line as the OpenTelemetry Collector's container parser does
			attrs = append(attrs, &common.KeyValue{Key: "logtag", Value: stringValue("P")})
		}
		records[i] = &logs.LogRecord{TimeUnixNano: at, ObservedTimeUnixNano: at, Body: stringValue(string(l.Text)), Attributes: attrs}
	}
	body, err := proto.Marshal(&collector.ExportLogsServiceRequest{ResourceLogs: []*logs.ResourceLogs{{
		Resource:  o.resource,
		ScopeLogs: []*logs.ScopeLogs{{Scope: &common.InstrumentationScope{Name: "muster"}, LogRecords: records}},
	}}})
	if err != nil || !o.cfg.Compress {
		return body, err
	}
	var packed bytes.Buffer
	err = compress(&packed, bytes.NewReader(body))
	return packed.Bytes(), err
}

func stringValue(s string) *common.AnyValue {
	return &common.AnyValue{Value: &common.AnyValue_StringValue{StringValue: strings.ToValidUTF8(s, "\uFFFD")}}
}

func (o *otlp) post(ctx context.Context, body []byte) (status int, header http.Header, respBody []byte, err error) {
	if o.transport == nil {
		config, err := tlsConfig(o.cfg.TLS)
		if err != nil {
			return 0, nil, nil, err
		}
		o.transport = &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, TLSHandshakeTimeout: o.cfg.Timeout, IdleConnTimeout: time.Minute,
		}
	}
	ctx, cancel := context.WithTimeout(ctx, o.cfg.Timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, o.cfg.Address.Target, bytes.NewReader(body))
	if err != nil {
		return 0, nil, nil, err
	}
	for name, value := range o.cfg.Headers {
		req.Header.Set(name, value)
	}
	req.Header.Set("Content-Type", "application/x-protobuf")
	if o.cfg.Compress {
		req.Header.Set("Content-Encoding", "gzip")
	}
	resp, err := o.transport.RoundTrip(req)
	if err != nil {
		return 0, nil, nil, err
	}
	defer resp.Body.Close()
	respBody, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	return resp.StatusCode, resp.Header, respBody, err
}

// Close implements Driver.
func (o *otlp) Close() {
	if o.transport != nil {
		o.transport.CloseIdleConnections()
		o.transport = nil
	}
}
