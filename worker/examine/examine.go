// Package examine collects diagnostics that are available only on the node: node conditions, network probe results, the
// node's clock, and a task's last log lines. It serves "node doctor" and the "why" commands, and does not interpret the
// results.
package examine

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/ingress"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/id"
	logspb "github.com/muster/muster/proto/logs/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/port"
	quorumpb "github.com/muster/muster/proto/quorum/v1"
	whypb "github.com/muster/muster/proto/why/v1"
	"github.com/muster/muster/worker/trouble"
)

const (
	// timeout limits an examination.
	timeout = 10 * time.Second
	// tail is the number of log lines to return.
	tail = 10
)

// Plane is the node's data plane; [ingress.Plane] implements it.
type Plane interface {
	Diff(ctx context.Context) ([]string, error)
	Probe(ctx context.Context) []ingress.Finding
	Silent(ctx context.Context, taskID string, ports []uint16) ([]uint16, error)
}

// Names is the resolver of the node's tasks.
type Names interface {
	Probe(ctx context.Context) []string
}

// Logs are the logs of the node's containers.
type Logs interface {
	Read(ctx context.Context, containerID string, opts *logspb.LogOptions, emit func(*logspb.LogMessage) error) error
}

// Server examines this node.
type Server struct {
	whypb.UnimplementedExamineServiceServer

	Plane Plane
	// Names is nil if the node has no resolver, and Logs is nil if the node stores no logs.
	Names Names
	Logs  Logs
	// Conflicts checks ports against the node's listening sockets, as [ingress.Conflicts] does; may be nil.
	Conflicts func(ports []ingress.Port) ([]string, error)
	// Failures returns the checks of the node that keep failing.
	Failures func() []trouble.Failure
	// Recheck updates the result of Failures, as [trouble.Watch.Recheck] does; may be nil.
	Recheck func(context.Context, trouble.Occasion) []trouble.Failure
	// Gossip probes the gossip ports of the other nodes, for FollowUp and Diagnose. Both are set or nil.
	Gossip   func() []*whypb.Finding
	FollowUp *FollowUp
	// Expires returns when the node's certificate expires.
	Expires func() time.Time
	// LeaderIndex returns the index of the node's state if the node is the leader, and 0 otherwise.
	LeaderIndex func() uint64
	// Replica describes the node's copy of the log; nil on workers.
	Replica func() *quorumpb.Replica
}

// Examine returns all results that are available within the timeout, and lists the missing ones.
func (s *Server) Examine(ctx context.Context, r *whypb.ExamineRequest) (*whypb.ExamineResponse, error) {
	if err := check(r); err != nil {
		return nil, err
	}
	resp := &whypb.ExamineResponse{
		ReceivedAt: timestamppb.Now(), CertificateExpiresAt: timestamppb.New(s.Expires()), LeaderIndex: s.LeaderIndex(),
	}
	if s.Replica != nil {
		resp.Replica = s.Replica()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for _, wait := range []func() *whypb.ExamineResponse{
		start(ctx, "network probes", s.probe, r),
		start(ctx, "last lines", s.lastLines, r),
		start(ctx, "listening ports", s.silentPorts, r),
		start(ctx, "published ports", s.conflictingPorts, r),
	} {
		proto.Merge(resp, wait())
	}
	resp.Findings = withFailures(s.Failures(), resp.GetFindings())
	resp.AnsweredAt = timestamppb.Now()
	text.CleanMessage(resp)
	return resp, nil
}

func check(r *whypb.ExamineRequest) error {
	if c := r.GetContainerId(); (c != "" || len(r.GetPorts()) > 0) && (!id.Valid(pod.TaskID(c)) || filepath.Base(c) != c) {
		return fmt.Errorf("container %s: want the id of a task or of one of its containers: %w", text.Quote(c), errdefs.ErrInvalidArgument)
	}
	numbers := slices.Clone(r.GetPorts())
	for _, p := range r.GetPublished() {
		numbers = append(numbers, p.GetPublished())
	}
	if i := slices.IndexFunc(numbers, func(p uint32) bool { return p == 0 || p > port.Max }); i >= 0 {
		return fmt.Errorf("port %d: want 1 to %d: %w", numbers[i], port.Max, errdefs.ErrInvalidArgument)
	}
	return nil
}

// part fills in one part of the response, if that part was requested.
type part func(ctx context.Context, r *whypb.ExamineRequest, resp *whypb.ExamineResponse) error

// start runs a part in its own goroutine, because a hung disk or kernel call cannot be canceled. The
// returned function waits for the part's result, or until ctx is done.
func start(ctx context.Context, name string, fill part, r *whypb.ExamineRequest) (wait func() *whypb.ExamineResponse) {
	done := make(chan *whypb.ExamineResponse, 1)
	go func() {
		resp := &whypb.ExamineResponse{}
		if err := fill(ctx, r, resp); err != nil {
			resp.Incomplete = []string{name + ": " + err.Error()}
		}
		// Discard the result after cancellation: an aborted probe reports everything as unresponsive.
		if ctx.Err() == nil {
			done <- resp
		}
	}()
	return func() *whypb.ExamineResponse {
		select {
		case resp := <-done:
			return resp
		case <-ctx.Done():
		}
		if len(done) > 0 {
			return <-done
		}
		return &whypb.ExamineResponse{Incomplete: []string{fmt.Sprintf("%s: no result in %s", name, timeout)}}
	}
}

func (s *Server) probe(ctx context.Context, r *whypb.ExamineRequest, resp *whypb.ExamineResponse) error {
	if !r.GetProbe() {
		return nil
	}
	differences, err := persistentDifferences(ctx, s.Plane.Diff)
	costly := append(s.lookups(ctx), driftOf(differences)...)
	if s.FollowUp != nil && len(costly) > 0 {
		s.FollowUp.due.Store(true)
	}
	resp.Findings = append(s.network(ctx), costly...)
	return err
}

func driftOf(differences []string) []*whypb.Finding {
	if len(differences) == 0 {
		return nil
	}
	return []*whypb.Finding{{Cause: whypb.Cause_CAUSE_MESH_DRIFT, Text: fmt.Sprintf("%s (difference 1 of %d)", differences[0], len(differences))}}
}

func (s *Server) lastLines(ctx context.Context, r *whypb.ExamineRequest, resp *whypb.ExamineResponse) error {
	if r.GetContainerId() == "" || s.Logs == nil {
		return nil
	}
	return s.Logs.Read(ctx, r.GetContainerId(), &logspb.LogOptions{Tail: tail, Until: r.GetLogUntil()}, func(m *logspb.LogMessage) error {
		// Keep only the last messages. A long line arrives in many pieces, so Read may emit more messages than the tail
		// constant allows.
		resp.LastLines = append(resp.LastLines[max(0, len(resp.LastLines)+1-tail):], strings.TrimRight(string(m.GetData()), "\r\n"))
		return nil
	})
}

func (s *Server) silentPorts(ctx context.Context, r *whypb.ExamineRequest, resp *whypb.ExamineResponse) error {
	if len(r.GetPorts()) == 0 {
		return nil
	}
	var ports []uint16
	families, ok := s.Plane.(interface{ IPv4Only(string, uint16) bool })
	for _, p := range r.GetPorts() {
		ports = append(ports, uint16(p))
		if ok && families.IPv4Only(pod.TaskID(r.GetContainerId()), uint16(p)) {
			resp.Ipv4OnlyPorts = append(resp.Ipv4OnlyPorts, p)
		}
	}
	silent, err := s.Plane.Silent(ctx, pod.TaskID(r.GetContainerId()), ports)
	for _, p := range silent {
		resp.SilentPorts = append(resp.SilentPorts, uint32(p))
	}
	return err
}

func (s *Server) conflictingPorts(_ context.Context, r *whypb.ExamineRequest, resp *whypb.ExamineResponse) (err error) {
	if len(r.GetPublished()) == 0 || s.Conflicts == nil {
		return nil
	}
	var ports []ingress.Port
	for _, p := range r.GetPublished() {
		at, _ := port.ParseHostIP(p.GetHostIp()) // without a host IP, at is the zero Addr: all addresses
		ports = append(ports, ingress.Port{Protocol: port.IPProtocol(port.Protocol(p)), Published: uint16(p.GetPublished()), At: at})
	}
	resp.ConflictingPorts, err = s.Conflicts(ports)
	return err
}
