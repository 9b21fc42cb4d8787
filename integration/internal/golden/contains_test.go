package golden

import "testing"

func TestContains(t *testing.T) {
	const recorded = `{"Name": "web", "Args": ["a", "b"], "UpdatedAt": 1}`
	for out, want := range map[string]bool{
		`{"Name": "web", "Args": ["a", "new", "b"], "UpdatedAt": 2, "New": 1}`: true,
		`{"Name": "db", "Args": ["a", "b"]}`:                                   false,
		`{"Name": "web", "Args": ["b", "a"]}`:                                  false,
		`{"Name": {}, "Args": ["a", "b"]}`:                                     false,
		`{"Args": ["a", "b"]}`:                                                 false,
		"text":                                                                 false,
		"":                                                                     false,
	} {
		if err := contains(parseOutput(out), parseOutput(recorded), []string{"UpdatedAt"}); (err == nil) != want {
			t.Errorf("%s contains %s: %v, want %v", out, recorded, err, want)
		}
	}
}
