package ui

// Tone is the severity of a status, most severe first.
type Tone int

// The tones.
const (
	Bad Tone = iota
	Warn
	Busy
	Good
	Idle
)

// String returns the CSS class for the tone.
func (t Tone) String() string { return [...]string{"bad", "warn", "busy", "good", "idle"}[t] }

// Status describes a state in a word or two, so that meaning never depends on color alone.
type Status struct {
	Text string
	Tone Tone
}

// Troubled reports whether the status needs an operator's attention.
func (s Status) Troubled() bool { return s.Tone <= Warn }
