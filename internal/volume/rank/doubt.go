package rank

// Doubt is the reason why a copy is restored only by name. Its value is a phrase that follows "which".
type Doubt string

// The doubts. They omit the names of the group's other volumes, which may be outside the user's scope.
const (
	FailedTest   Doubt = "failed its test"
	AfterFailure Doubt = "follows a backup that failed its test"
	Shrunk       Doubt = "may lack data after a drop in size"
	AfterHold    Doubt = "was taken after a held snapshot"
	Empty        Doubt = "is empty, although the volume has data"
	Future       Doubt = "has a date in the future"
	FailedOver   Doubt = "is of a copy that a failover has superseded"
	Incomplete   Doubt = "lacks a volume of its group"
	OtherCluster Doubt = "is of another copy of the cluster"
	Superseded   Doubt = "is superseded"
	Separate     Doubt = "is of one of several separate copies"
	Torn         Doubt = "may be torn"
	Mirror       Doubt = "mirrors the current data"
	Blocked      Doubt = "cannot be used for a failover"
)

// IsDamage reports whether a doubt suggests that the volume's data was damaged before the copy was taken.
func (d Doubt) IsDamage() bool {
	return d == FailedTest || d == AfterFailure || d == Shrunk || d == AfterHold
}
