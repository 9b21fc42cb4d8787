package envsyntax

import "testing"

func TestBlankNameless(t *testing.T) {
	for content, want := range map[string]string{
		"=====\nA=1\n  :::\nB==2\n":     "\nA=1\n\nB==2\n",
		"A='1\n==\n'\n==\nB: \"\n:\"\n": "A='1\n==\n'\n\nB: \"\n:\"\n",
		"# it's A='\n==\nNAME\n==":      "# it's A='\n\nNAME\n",
		"A=it's\n==\nB=it's\n":          "A=it's\n\nB=it's\n",
		"A=\u00a0\n\u00a0=\n":           "A=\u00a0\n\n",
	} {
		if got := BlankNameless(content); got != want {
			t.Errorf("%q became %q, want %q", content, got, want)
		}
	}
}
