package node

import (
	"github.com/containerd/errdefs"
	"google.golang.org/grpc"

	"github.com/muster/muster/daemon/internal/samplelog"
	"github.com/muster/muster/internal/api/samples"
	"github.com/muster/muster/internal/host/diskspace"
	"github.com/muster/muster/proto/call"
	samplespb "github.com/muster/muster/proto/samples/v1"
)

func (m *member) sampleRecorder() *samplelog.Recorder {
	r := &samplelog.Recorder{
		To: m.samples, StateDir: m.node.cfg.StateDir, Services: m.stats.TakeMeans, Tasks: m.worker.Observed, Routes: m.machine.RouteTotals,
		Disks: m.machine.Disks, Items: m.machine.Disk, Volumes: m.machine.Volumes.Held, Log: m.log.With("part", "samples"),
	}
	if r.Disks == nil {
		r.Disks = func() map[string]diskspace.Usage { return nil }
	}
	return r
}

func registerSamples(s grpc.ServiceRegistrar, m *member) {
	server := samplelog.Server{
		Log: m.samples, Node: samples.Node{ID: m.identity().NodeID, Name: m.node.cfg.Name},
		ErrOnWorker: func() error { return call.ErrOnWorker(formatAddrs(m.managers()), errdefs.ErrFailedPrecondition) },
	}
	samplespb.RegisterSampleServiceServer(s, server)
	if m.manager != nil {
		samplespb.RegisterHistoryServiceServer(s, m.manager.History())
	} else {
		samplespb.RegisterHistoryServiceServer(s, server)
	}
}
