package network

import "testing"

// TestOptions checks that option names are unique and that each option documents its values.
func TestOptions(t *testing.T) {
	names := make(map[string]bool)
	for _, o := range options {
		for _, name := range []string{o.Name, o.Short} {
			if found, known := OptionNamed(name); names[name] || known != (name != "") || known && found.Name != o.Name {
				t.Errorf("%q resolves to %q, want only %q", name, found.Name, o.Name)
			}
			names[name] = name != ""
		}
		if o.Does == "" || o.Values == "" || o.Valid == nil || o.Valid("no such value") {
			t.Errorf("option %s is undocumented or accepts any value", o.Name)
		}
	}
	if o, known := OptionNamed(""); known {
		t.Errorf("the empty name resolves to option %q", o.Name)
	}
}

func TestHasHostAccess(t *testing.T) {
	for value, want := range map[string]bool{"": true, "true": true, "false": false} {
		if got := HasHostAccess(map[string]string{"host-access": value}); got != want {
			t.Errorf("host-access=%q gives %t, want %t", value, got, want)
		}
	}
	if HasHostAccess(nil) {
		t.Error("a network without options has host access")
	}
}
