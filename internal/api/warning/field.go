package warning

import "github.com/muster/muster/internal/volume/hostdata"

// Field is the path of a setting in the spec of a service or volume. The values are part of the API.
type Field string

// The fields that a warning can be about.
const (
	Affinities  Field = "task.placement.affinities"
	Constraints Field = "task.placement.constraints"
	DependsOn   Field = "depends_on"
	Env         Field = "task.env"
	Labels      Field = "labels"
	Mounts      Field = "task.mounts"
	Networks    Field = "task.networks"
	Ports       Field = "ports"
	Routes      Field = "routes"
)

// The fields that a warning's text can also name.
const (
	AllowSplit      Field = "labels." + hostdata.AllowSplitLabel
	Canary          Field = "update.canary"
	HealthInterval  Field = "task.health.interval"
	HealthRetries   Field = "task.health.retries"
	HostMode        Field = "ports.mode"
	PortCheck       Field = "update.check_ports"
	RollbackMonitor Field = "rollback.monitor"
	RollbackOrder   Field = "rollback.order"
	SharedVolume    Field = "task.mounts.volume"
	TrafficCheck    Field = "update.ignore_traffic"
	UpdateMonitor   Field = "update.monitor"
	UpdateOrder     Field = "update.order"

	// KeepImageVolumes is a field of the request, which adds mounts to the spec.
	KeepImageVolumes Field = "keep_image_volumes"
)

// Flag returns the name of a setting in a manager's text, or "" if no text names it.
func (f Field) Flag() string {
	return Names{
		AllowSplit:       "the service label " + hostdata.AllowSplitLabel + "=true",
		Canary:           "--update-canary",
		HealthInterval:   "--health-interval",
		HealthRetries:    "--health-retries",
		HostMode:         "mode=host",
		KeepImageVolumes: "--keep-image-volumes",
		PortCheck:        "--update-port-check",
		RollbackMonitor:  "--rollback-monitor",
		RollbackOrder:    "--rollback-order",
		SharedVolume:     "a relative path or a named volume with scope single",
		TrafficCheck:     "--update-traffic-check",
		UpdateMonitor:    "--update-monitor",
		UpdateOrder:      "--update-order",
	}[f]
}
