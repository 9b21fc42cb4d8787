package compose_test

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/internal/textfile/textfiletest"
)

func TestFilesInEveryForm(t *testing.T) {
	plain := files{
		"compose.yaml": "services:\n  app:\n    image: app\n    environment: {A: $A, B: $B}\n" +
			"    env_file: [app.env, {path: raw.env, format: raw}]\n",
		".env": "A=é\nB=2\n", "app.env": "C='3\n4'\nD=5\n", "raw.env": "E=$6\nF=7\n",
	}
	for file, text := range plain {
		for name, form := range textfiletest.Forms(text) {
			project := maps.Clone(plain)
			project[file] = form
			if got, warnings := loadProject(t, project, compose.Options{}); got != "A=é B=2 C=3\n4 D=5 E=$6 F=7" || len(warnings) > 0 {
				t.Errorf("%s, %s: got %q with warnings %q", file, name, got, warnings)
			}
		}
	}
}

// compose-go opens the files of an included project itself, so muster cannot convert their encoding.
func TestIncludedFilesAreReadOrTheCauseIsNamed(t *testing.T) {
	plain := files{"compose.yaml": "include: [sub/x.yaml]", "sub/x.yaml": withEnvironment("A: $A, B: $B"), "sub/.env": "A=é\nB=2\n"}
	for _, file := range []string{"sub/x.yaml", "sub/.env"} {
		for name, form := range textfiletest.Forms(plain[file]) {
			project := maps.Clone(plain)
			project[file] = form
			got, _ := loadProject(t, project, compose.Options{})
			if got != "A=é B=2" && !strings.Contains(got, file+" is encoded in UTF-16") && !strings.Contains(got, file+" has CR line ends") {
				t.Errorf("%s, %s: got %q", file, name, got)
			}
		}
	}
}

func TestLatin1IsReportedWithItsLine(t *testing.T) {
	const latin1 = "services:\n  # caf\xe9\n  app: {image: app}\n"
	for file, project := range map[string]files{
		"compose.yaml": {"compose.yaml": latin1},
		"x.yaml":       {"compose.yaml": "include: [x.yaml]", "x.yaml": latin1},
		"base.yaml":    {"compose.yaml": "services: {app: {extends: {file: base.yaml, service: app}}}", "base.yaml": latin1},
	} {
		if got, _ := loadProject(t, project, compose.Options{}); !strings.Contains(got, file+":2: must be text in UTF-8; save the file as UTF-8") {
			t.Errorf("%s: got %q", file, got)
		}
	}
}

func TestSecretWithForeignEncodingWarns(t *testing.T) {
	for content, warnings := range map[string]int{"pw\n": 0, "\x00\x9f\r\n\xff": 0, "pw\r\n": 1, "\ufeffpw": 1, "\xff\xfep\x00w\x00": 1} {
		dir := t.TempDir()
		must(0, os.WriteFile(filepath.Join(dir, "pw"), []byte(content), 0o600))
		s := mustLoad(t, fromText(dir, "{services: {a: {image: a, secrets: [pw]}}, secrets: {pw: {file: pw}}}"))
		if stored := string(s.Objects.GetFiles()[0].GetContent()); len(s.Warnings) != warnings || stored != content {
			t.Errorf("%q: stored as %q with the warnings %q, want %d", content, stored, s.Warnings, warnings)
		}
	}
}

func TestEnvFilesMayHaveSeparators(t *testing.T) {
	project := files{
		"compose.yaml": "services: {app: {image: app, environment: {A: $A}, env_file: app.env}}", ".env": "=====\nA=1\n", "app.env": "B=2\n::\n",
	}
	if got, warnings := loadProject(t, project, compose.Options{}); got != "A=1 B=2" || len(warnings) > 0 {
		t.Errorf("got %q with warnings %q", got, warnings)
	}
}
