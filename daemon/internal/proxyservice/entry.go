package proxyservice

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/route/routestats"
	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

// parseEntry decodes a line that the proxy wrote for a request. It returns nil for the proxy's other messages, and for a
// part of a line.
func parseEntry(line []byte) *routestatspb.AccessLogEntry {
	var r struct {
		Time                                   time.Time
		Msg, Client, Method, Host, Path, Proto string
		TLS                                    bool
		Status                                 uint32
		Bytes                                  uint64
		Micros                                 int64 `json:"duration_us"`
		Service, Task, Err                     string
	}
	if json.Unmarshal(line, &r) != nil || r.Msg != "request" {
		return nil
	}
	took := time.Duration(r.Micros) * time.Microsecond
	return &routestatspb.AccessLogEntry{
		At: timestamppb.New(r.Time.Add(took)), Client: r.Client, Method: r.Method, Host: r.Host, Path: r.Path, Protocol: r.Proto, Tls: r.TLS,
		Status: r.Status, Bytes: r.Bytes, Duration: durationpb.New(took), Service: r.Service, TaskId: r.Task, Err: r.Err,
	}
}

// selectEntry returns the entry of a line if it passes the filters, and otherwise nil. It decodes only the lines that
// are likely to pass, because a filter may have to reject a million.
func selectEntry(filter *routestatspb.ReadAccessLogRequest, line []byte) *routestatspb.AccessLogEntry {
	passes := func(filters []string, matches func(filter, value string) bool, key string, terminator byte) bool {
		return len(filters) == 0 || slices.ContainsFunc(filters, func(f string) bool { return matches(f, rawField(line, key, terminator)) })
	}
	since, isSelected := filter.GetServices()[rawField(line, `,"service":"`, '"')]
	if len(filter.GetServices()) > 0 && !isSelected ||
		!passes(filter.GetHosts(), routestats.MatchesHost, `,"host":"`, '"') || !passes(filter.GetStatuses(), routestats.MatchesStatus, `,"status":`, ',') {
		return nil
	}
	if e := parseEntry(line); !e.GetAt().AsTime().Before(since.AsTime()) {
		return e
	}
	return nil
}

// rawField returns the text between a key and a terminator. A client cannot forge a key, because JSON escapes the quotes
// in its text.
func rawField(line []byte, key string, terminator byte) string {
	_, rest, _ := bytes.Cut(line, []byte(key))
	value, _, _ := bytes.Cut(rest, []byte{terminator})
	return string(value)
}
