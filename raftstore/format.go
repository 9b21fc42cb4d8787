package raftstore

import (
	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

// checkWritable rejects a command that needs a newer state format than the cluster uses. A command that sets the format
// is accepted if this binary can read the new format. It is safe to pass a stale cluster object, because the format
// only increases.
func checkWritable(c *clusterpb.Cluster, cmd *raftpb.Command) error {
	if next := formatSetBy(cmd); next != 0 {
		return format.CheckReadable(next)
	}
	if c == nil {
		return nil
	}
	return format.Check(c, cmd)
}

// checkReadable rejects a log entry if it sets a state format that this binary cannot read.
func checkReadable(entry *raft.Log) error {
	var cmd raftpb.Command
	if entry.Type == raft.LogCommand && proto.Unmarshal(entry.Data, &cmd) == nil {
		return format.CheckReadable(formatSetBy(&cmd))
	}
	return nil
}

// formatSetBy returns the state format that a command sets, or 0 if it sets none.
func formatSetBy(cmd *raftpb.Command) (n uint32) {
	for _, c := range cmd.GetChanges() {
		n = max(n, c.GetCreateCluster().GetFormat(), c.GetRaiseFormat().GetFormat())
	}
	return n
}
