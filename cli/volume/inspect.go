package volume

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/local"
	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/render"
	"github.com/muster/muster/client/catalog"
	"github.com/muster/muster/convert/docker"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/volume/anonymous"
	"github.com/muster/muster/internal/volume/policy"
	"github.com/muster/muster/internal/volume/retention"
	"github.com/muster/muster/internal/volume/separate"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/volume"
)

func newInspectCommand(env *command.Env) *cobra.Command {
	return inspector(env).Command(env, &cobra.Command{
		Use:   "inspect [OPTIONS] VOLUME [VOLUME...]",
		Short: "Show details of volumes",
		Args:  command.MinArgs(1),
	})
}

// Kind returns the volume kind for "muster inspect".
func Kind(env *command.Env) noun.Kind {
	return inspector(env).Kind("volume", func(v catalog.Volume) (string, string) {
		return v.Name(), v.Name()
	})
}

func inspector(env *command.Env) noun.Inspect[catalog.Volumes, catalog.Volume] {
	return noun.Inspect[catalog.Volumes, catalog.Volume]{
		Connect: local.Client(env, catalog.NewVolumes),
		Get: func(ctx context.Context, volumes catalog.Volumes, name string) (catalog.Volume, error) {
			return volumes.Get(ctx, name)
		},
		Shape:  func(v catalog.Volume) any { return shape(v) },
		Pretty: pretty,
	}
}

// details is the machine-readable form of a volume.
type details struct {
	docker.Volume
	Protection protectionDetails `json:",omitzero"`
	// ExpiresAt is set for an anonymous volume that has outlasted its task.
	ExpiresAt time.Time `json:",omitzero"`
	// RestrictedBy are the admin-only services that have written to the volume.
	RestrictedBy []string `json:",omitempty"`
}

type protectionDetails struct {
	BackupSchedule, BackupKeep, Standby string        `json:",omitempty"`
	LastBackup, StandbyCapturedAt       time.Time     `json:",omitzero"`
	StandbyInterval, MaxPause           time.Duration `json:",omitempty"`
	Warnings                            []string      `json:",omitempty"`

	BackupKeepAppliesAt time.Time `json:",omitzero"`

	BackupTest, BackupTestService string    `json:",omitempty"`
	BackupTestPassedAt            time.Time `json:",omitzero"`

	StandbyAuto                   bool          `json:",omitempty"`
	FailoverAfter, FailoverMaxAge time.Duration `json:",omitempty"`
}

func shape(v catalog.Volume) details {
	p := v.GetProtection()
	out := details{Volume: docker.VolumeOf(v.VolumeView), Protection: protectionDetails{
		BackupSchedule: p.GetBackupSchedule(), Standby: cmp.Or(v.GetStandby().GetHostname(), p.GetStandby()),
		StandbyInterval: p.GetStandbyInterval().AsDuration(), MaxPause: p.GetMaxPause().AsDuration(), Warnings: human.VolumeWarnings(v.VolumeView),
		StandbyAuto: p.GetStandbyAuto(), FailoverAfter: p.GetFailoverAfter().AsDuration(), FailoverMaxAge: p.GetFailoverMaxAge().AsDuration(),
	}}
	if p.GetBackupSchedule() != "" {
		out.Protection.BackupKeep = policy.FormatRetention(p.GetRetention())
		out.Protection.BackupKeepAppliesAt = retention.Wait(v.GetFormerRetentions()).End()
	}
	if at := anonymous.Of(v.VolumeView).GetExpiresAt(); at != nil {
		out.ExpiresAt = at.AsTime()
	}
	out.RestrictedBy = restrictedBy(v)
	if at := v.GetBackup().GetLastSuccess().GetAt(); at != nil {
		out.Protection.LastBackup = at.AsTime()
	}
	if p.GetBackupTest() {
		out.Protection.BackupTest, out.Protection.BackupTestService = cmp.Or(p.GetBackupTestCommand(), policy.Ready), p.GetBackupTestService()
	}
	if at := v.GetBackupTest().GetPassed().GetAt(); at != nil {
		out.Protection.BackupTestPassedAt = at.AsTime()
	}
	if at := v.GetStandby().GetRound().GetCapturedAt(); at != nil {
		out.Protection.StandbyCapturedAt = at.AsTime()
	}
	if out.Mountpoint = v.Local.GetMountpoint(); !v.InCluster {
		out.ClusterVolume = nil
	}
	return out
}

func restrictedBy(v catalog.Volume) (services []string) {
	for _, w := range v.GetRestrictedBy() {
		services = append(services, w.GetService())
	}
	return slices.Compact(services)
}

func pretty(w io.Writer, v catalog.Volume, now time.Time) {
	line := render.Fields(w)
	s := v.GetVolume().GetSpec()
	line("Name", s.GetName())
	line("Origin", anonymous.Describe(v.VolumeView))
	line("Restricted by", strings.Join(restrictedBy(v), ", "))
	line("Labels", strings.Join(human.Pairs(s.GetLabels()), " "))
	line("Options", strings.Join(human.Pairs(s.GetOptions()), " "))
	p := v.GetVolume().GetPolicy()
	line("Secrets", strings.Join(human.Pairs(p.GetSecrets()), " "))
	line("Group", p.GetGroup())
	line("Availability", volume.Word(volume.Availability(v.GetVolume())))
	line("Scope", volume.Word(p.GetScope()))
	line("Sharing", volume.Word(p.GetSharing()))
	for _, t := range p.GetRequired() {
		line("Topology required", strings.Join(human.Pairs(t.GetLabels()), ","))
	}
	for _, t := range p.GetPreferred() {
		line("Topology preferred", strings.Join(human.Pairs(t.GetLabels()), ","))
	}
	if n := p.GetRequiredBytes(); n > 0 {
		line("Required space", units.BytesSize(float64(n)))
	}
	line("Created", human.Ago(v.GetVolume().GetCreatedAt(), now))
	for _, h := range v.GetHolders() {
		line("On node", describeCopy(v, h, now))
	}
	for _, c := range volume.Missing(v.GetVolume()) {
		line("Missing copy", fmt.Sprintf("last seen on %s, used %s", c.GetHostname(), human.Ago(c.GetUsedAt(), now)))
	}
	if separate.HasCopies(v.VolumeView) {
		line("Warning", "each node has its own copy, and copies are not synchronized")
	}
	line("Move", human.VolumeMove(v.VolumeView))
	for _, field := range human.VolumeProtection(v.VolumeView, now) {
		line(field[0], field[1])
	}
	for _, warning := range human.VolumeWarnings(v.VolumeView) {
		line("Warning", warning)
	}
	line("Services", strings.Join(v.GetServices(), " "))
	line("Containers", strings.Join(v.Local.GetContainers(), " "))
}

// describeCopy names the node of a copy and its last use.
func describeCopy(v catalog.Volume, h *controlpb.VolumeHolder, now time.Time) string {
	state := ""
	if h.GetDown() {
		state = ", which is down"
	}
	use := "used " + human.Ago(h.GetVolume().GetUsedAt(), now)
	switch unwritten, standalone := volume.Unwritten(h.GetVolume()), h.GetVolume().GetStandalone(); {
	case standalone && unwritten:
		use = "created for standalone containers"
	case standalone:
		use += " by a standalone container"
	case unwritten:
		use = "only mounted read-only"
	}
	if volume.Superseded(v.GetVolume(), h.GetNodeId()) {
		use += ", superseded"
	}
	return fmt.Sprintf("%s%s, %s", h.GetHostname(), state, use)
}
