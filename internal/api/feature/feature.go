// Package feature names the behaviors that must wait until a cluster's upgrade is finalized.
//
// A new stored field needs no gate: [format.Check] rejects it. A gate is for a decision that managers of two releases
// must make alike, or for an error that is clearer than the name of a field.
package feature

import (
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/format"
)

// A Gate is the state format that introduced a feature.
type Gate uint32

// The gates. A gate's format never changes after its release.
const (
	AuditAttribution = Gate(format.Second)
	BackupSchedule   = Gate(format.Second)
	EncryptionAtRest = Gate(format.Second)
	Recovery         = Gate(format.Second)
	RoleChanges      = Gate(format.Second)
	RootRotation     = Gate(format.Second)
	Users            = Gate(format.Second)

	AddressBlocks       = Gate(format.Third)
	BackupAfterRotation = Gate(format.Third)
	CertificateOrders   = Gate(format.Third)
	ConfigTreeMounts    = Gate(format.Third)
	ContainerEndpoints  = Gate(format.Third)
	DockerFields        = Gate(format.Third) // stored only for the Engine API's clients
	DottedNetworkNames  = Gate(format.Third)
	Kubernetes          = Gate(format.Third)
	ObstacleCodes       = Gate(format.Third)
	OldIDTokens         = Gate(format.Third)
	ScaledHeartbeat     = Gate(format.Third)
	VolumeCopies        = Gate(format.Third)

	CertificateRenewal = Gate(format.Fourth) // spare and interim certificates, and renewal information
	ClaimSweeps        = Gate(format.Fourth)
	ImageTags          = Gate(format.Fourth)
	KubernetesRBAC     = Gate(format.Fourth)
	KubernetesWrites   = Gate(format.Fourth) // more kinds, fields of pods, and edits of running pods
	Notifications      = Gate(format.Fourth)
	PlacementKeys      = Gate(format.Fourth)
	PodTermination     = Gate(format.Fourth) // grace periods, evictions, deadlines and taints
	RestartInPlace     = Gate(format.Fourth)
	RevisionImages     = Gate(format.Fourth)
	RouteOptions       = Gate(format.Fourth)
	StandaloneCopies   = Gate(format.Fourth)
	VolumeCopyRemoval  = Gate(format.Fourth)
	VolumeProtection   = Gate(format.Fourth) // backups, standbys and failovers
	VolumeRestores     = Gate(format.Fourth)

	AutomaticFailover = Gate(format.Fifth)
	BackupKeyRotation = Gate(format.Fifth)
	DataPlacement     = Gate(format.Fifth) // the record of bind mounts, changes of a volume's scope, and retained claims
	BackupRetention   = Gate(format.Fifth) // named backups, accepted drops and the calendar rules of the schedule
	BackupTests       = Gate(format.Fifth)
	BackupSurveys     = Gate(format.Fifth) // missing backups, and those of other copies of the cluster
	IngressClasses    = Gate(format.Fifth) // stored classes, and the Ingresses of other controllers
	ReadinessTimes    = Gate(format.Fifth) // when a pod last became ready or unready
	ImageUpdates      = Gate(format.Fifth)
	JoinTokens        = Gate(format.Fifth) // tokens that expire, work once or carry labels
	HostPodDNS        = Gate(format.Fifth) // older nodes have no resolver for pods with hostNetwork
	JobRollback       = Gate(format.Fifth)
	StackSource       = Gate(format.Fifth)
	DashboardRoute    = Gate(format.Fifth)
	StandbySwap       = Gate(format.Fifth) // a move to the standby's node makes the source the standby
	RequiredAffinity  = Gate(format.Fifth)
	ReceiverOptions   = Gate(format.Fifth) // receivers of errors only
	Rehearsal         = Gate(format.Fifth)
	Trusts            = Gate(format.Fifth) // logins of CI jobs
	TrustedBindings   = Gate(format.Fifth)
	UpdateWatch       = Gate(format.Fifth) // the traffic check, the bake time and a task's expectations

	TrafficDistribution = Gate(format.Fifth)

	AnonymousVolumes = Gate(format.Sixth) // nodes report the anonymous volumes that tasks have written to

	CredentialClock = Gate(format.Sixth) // setting the clock back also corrects the credentials of users

	LeaseWaivers = Gate(format.Sixth) // also the wait of manual failovers and restores for a lease

	LastRound = Gate(format.Sixth) // failovers from a source that is reachable, faulty or removed

	HostMarkers = Gate(format.Sixth) // one TXT record marks all published addresses of a host

	CopyChoices = Gate(format.Sixth) // nodes store which copies of a volume are superseded

	LateBinding = Gate(format.Sixth) // the scheduler holds the pods of unprovisioned claims

	Silences    = Gate(format.Sixth)
	OneOffTasks = Gate(format.Sixth)

	ImagePaths = Gate(format.Sixth) // scopes such as name=acme/shop

	NarrowGuards = Gate(format.Sixth) // overrides, warm-ups, used ports and checked rollbacks
	Releases     = Gate(format.Sixth) // image updates of stacks, kept anonymous volumes and delayed retentions

	OrderedDeploys = Gate(format.Seventh) // prerequisites and image groups

	RevisionAuthors = Gate(format.Seventh)
	APIOverHTTPS    = Gate(format.Seventh)

	KeptBuilds = Gate(format.Seventh) // a tag's record lists the stacks that were rolled back from its image

	RejectionCodes = Gate(format.Seventh) // the scheduler's reasons for a pending task
	StackEvidence  = Gate(format.Seventh) // the guards use a stack's routes, and expect the port to which a route moves

	MoreReceivers = Gate(format.Seventh) // mail, Telegram and deploys

	FencedAge = Gate(format.Seventh) // a removed node's copy counts as lost from the end of an extended lease

	RequestHistories = Gate(format.Seventh) // every proxy reports the latest requests of its routes
	AffectedParts    = Gate(format.Seventh) // a receiver is notified of each new part of an open finding

	NamedVerdicts = Gate(format.Seventh) // the failure of a backup test outlasts the verdicts of other tests

	VolumeRestrictions = Gate(format.Seventh) // a volume stays as restricted as the tasks that have written to it

	LostRestores = Gate(format.Seventh) // a user's restore that ends when the lost data returns

	StackRestores = Gate(format.Seventh) // restores that create a volume with its policy, or read another cluster's backups

	StaleNodes = Gate(format.Seventh) // allocation times, relays for nodes without a session, and updates beside their tasks

	Removals = Gate(format.Seventh) // removed secrets and configs that are still needed, and the labels of removed services

	Timeline = Gate(format.Seventh) // the events of findings and leaders, and the milestones in snapshots

	WritableUploads = Gate(format.Seventh) // until then, a deploy mounts every upload read-only
)

// In reports whether a cluster has the feature. The argument is the cluster, or a message that repeats its format.
func (g Gate) In(c interface{ GetFormat() uint32 }) bool { return g.At(c.GetFormat()) }

// At reports whether a state format has the feature.
func (g Gate) At(stateFormat uint32) bool { return stateFormat >= uint32(g) }

// Require returns an error of kind FailedPrecondition unless a cluster has the feature. The message begins with subject.
func (g Gate) Require(c *clusterpb.Cluster, subject string) error {
	return format.Require(c, uint32(g), subject)
}
