// Package exposure computes the rows of "backup status": the data that the loss of a node or of the cluster would cost.
// The leader supplies the facts. A client does so only for the managers of earlier releases.
package exposure

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/volume/hostdata"
	backuppb "github.com/muster/muster/proto/backup/v1"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/lifecycle"
	whypb "github.com/muster/muster/proto/why/v1"
)

// The kinds of rows.
const (
	KindCluster = "cluster"
	KindVolume  = "volume"
	KindImage   = "image"
	KindBind    = "bind mount"
	KindNode    = "node"
)

const (
	nothing    = backuppb.Loss_EXTENT_NOTHING
	changes    = backuppb.Loss_EXTENT_CHANGES
	everything = backuppb.Loss_EXTENT_EVERYTHING
	unknown    = backuppb.Loss_EXTENT_UNKNOWN

	setupRemedy = `run "muster backup setup"`
	bindRemedy  = "move the data to a named volume, or label its writers muster.backup=off"
)

// Unreadable precedes the error of the destination in a gap.
const Unreadable = " cannot be read: "

// Inventory has the facts about a cluster's data.
type Inventory struct {
	Schedule *clusterpb.BackupSchedule
	// StateBackupAt is the time of the newest backup of the cluster's state at the destination, or nil.
	StateBackupAt *timestamppb.Timestamp
	// StateBackupMissing is true if the cluster has stored a later backup than that one.
	StateBackupMissing bool
	// DestinationErr is the reason why the destination cannot be read. No repository is read then.
	DestinationErr error
	Nodes          []*clusterpb.Node
	Volumes        []Volume
	// Unprotected supplies the images and bind mounts of services.
	Unprotected []*backuppb.UnprotectedItem
	Findings    []*clusterpb.Finding
	Now         time.Time
}

// Rows returns the rows of the cluster's state, the volumes, and the services' images and bind mounts.
func (inv Inventory) Rows() []*backuppb.Exposure {
	rows := []*backuppb.Exposure{inv.ofCluster()}
	for _, v := range inv.Volumes {
		rows = append(rows, inv.ofVolume(v))
	}
	remedies := map[string]string{KindImage: setupRemedy, KindBind: bindRemedy}
	for _, item := range inv.Unprotected {
		if remedy := remedies[item.GetKind()]; remedy != "" {
			e := withoutBackup(item.GetKind(), item.GetName(), item.GetReason()+": "+remedy)
			e.Services, e.Unprotected = item.GetServices(), item.GetKind() == KindImage || MayHaveData(item.GetName())
			rows = append(rows, e)
		}
	}
	return rows
}

// MayHaveData reports whether the source of a writable bind mount is a directory for data, unlike /etc/localtime.
func MayHaveData(source string) bool {
	bind := &clusterpb.Mount{Source: &clusterpb.Mount_Bind{Bind: &clusterpb.BindMount{Source: source}}}
	return hostdata.IsFixedDir(bind) || strings.Contains(source, "{{")
}

// OfContainerBind returns the row of a host directory that standalone containers write to.
func OfContainerBind(node, source string, containers []string) *backuppb.Exposure {
	const gap = "muster cannot back up a host's files (container %s on node %s): " + bindRemedy
	return withoutBackup(KindBind, source, fmt.Sprintf(gap, strings.Join(containers, ", "), node))
}

// OfUnlistedNode returns the row of a node whose standalone containers cannot be listed.
func OfUnlistedNode(node string, err error) *backuppb.Exposure {
	loss := &backuppb.Loss{Extent: unknown, Note: "no response"}
	gap := "its standalone containers cannot be listed: " + errtext.Brief(err)
	return &backuppb.Exposure{Kind: KindNode, Name: node, NodeLoss: loss, ClusterLoss: loss, Gaps: []string{gap}, Unprotected: true}
}

func withoutBackup(kind, name, gap string) *backuppb.Exposure {
	return &backuppb.Exposure{
		Kind: kind, Name: name, Gaps: []string{gap}, Unprotected: true,
		NodeLoss: &backuppb.Loss{Extent: backuppb.Loss_EXTENT_NODE_COPY}, ClusterLoss: &backuppb.Loss{Extent: everything},
	}
}

func (inv Inventory) findings(matches func(*clusterpb.Finding) bool) []*clusterpb.Finding {
	return slices.DeleteFunc(slices.Clone(inv.Findings), func(f *clusterpb.Finding) bool { return !matches(f) })
}

func hasCause(f *clusterpb.Finding, causes ...whypb.Cause) bool {
	return slices.Contains(causes, finding.CauseOf(f.GetCode()))
}

// stopsBackups reports whether a finding means that the next backup is overdue, or will fail.
func stopsBackups(f *clusterpb.Finding) bool {
	isDiskFull := hasCause(f, whypb.Cause_CAUSE_STAGING_SPACE_LOW) && f.GetSeverity() == finding.SeverityError
	return isDiskFull || hasCause(f, whypb.Cause_CAUSE_BACKUP_FAILED,
		whypb.Cause_CAUSE_VOLUME_BACKUP_FAILED, whypb.Cause_CAUSE_VOLUME_BACKUP_LATE)
}

func needsAction(e *backuppb.Exposure) bool {
	return e.GetClusterLoss().GetExtent() != changes || slices.ContainsFunc(e.GetFindings(), stopsBackups)
}

func (inv Inventory) sinceBackup(at *timestamppb.Timestamp) *backuppb.Loss {
	if inv.Schedule.GetSpec().GetS3Secret() == "" {
		return &backuppb.Loss{Extent: changes, Since: at, Note: "backup, if its directory survives"}
	}
	return &backuppb.Loss{Extent: changes, Since: at, Note: "backup"}
}

func unreadable() *backuppb.Loss { return &backuppb.Loss{Extent: unknown, Note: "unreadable"} }

// stateLoss returns the loss of the cluster's state, and its remedy if there is no usable backup.
func (inv Inventory) stateLoss() (_ *backuppb.Loss, gaps []string) {
	switch {
	case inv.Schedule == nil:
		return &backuppb.Loss{Extent: everything}, []string{`there are no scheduled backups: run "muster backup setup s3://BUCKET/PREFIX"`}
	case inv.DestinationErr != nil:
		return unreadable(), []string{"the destination" + Unreadable + errtext.Brief(inv.DestinationErr)}
	case inv.StateBackupAt == nil:
		return &backuppb.Loss{Extent: everything}, []string{"the destination has no backup of the cluster: " + setupRemedy}
	case inv.StateBackupMissing:
		const gap = "the cluster's last backup has disappeared, and the earlier ones may lack volumes, secrets or the backup key: "
		return &backuppb.Loss{Extent: unknown, Note: finding.Code(whypb.Cause_CAUSE_BACKUP_MISSING)}, []string{gap + setupRemedy}
	}
	return inv.sinceBackup(inv.StateBackupAt), nil
}

func (inv Inventory) ofCluster() *backuppb.Exposure {
	e := &backuppb.Exposure{Kind: KindCluster, Name: "state", Findings: inv.findings(func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetKind() == clusterpb.FindingSubject_KIND_CLUSTER && strings.Contains(f.GetCode(), "backup")
	})}
	e.ClusterLoss, e.Gaps = inv.stateLoss()
	e.NodeLoss, e.Unprotected = e.GetClusterLoss(), needsAction(e)
	managers := slices.DeleteFunc(slices.Clone(inv.Nodes), func(n *clusterpb.Node) bool {
		return n.GetRole() != clusterpb.NodeRole_NODE_ROLE_MANAGER || lifecycle.Down(n)
	})
	if len(managers) > 1 {
		e.NodeLoss = &backuppb.Loss{Extent: nothing}
	}
	return e
}
