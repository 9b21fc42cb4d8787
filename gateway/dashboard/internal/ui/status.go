package ui

// Tone is the severity of a status, most severe first.
type Tone int

// The tones. A current state gets Bad and Warn only from a [Health]. Muted has no color: it marks a silenced finding, an
// unknown health, and an unusual state that has no finding.
const (
	Bad Tone = iota
	Warn
	Busy
	Muted
	Good
	Idle
)

// String returns the CSS class for the tone.
func (t Tone) String() string {
	return [...]string{"bad", "warn", "busy", "unrated", "good", "idle"}[t]
}

// Status describes a state in a word or two, so that meaning never depends on color alone.
type Status struct {
	Text string
	Tone Tone
}

// Troubled reports whether the status needs an operator's attention.
func (s Status) Troubled() bool { return s.Tone <= Warn }
