package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func contextWith(t *testing.T, name, content string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// inUTF16 encodes ASCII text as PowerShell saves it.
func inUTF16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00"
}

func TestReadSteps(t *testing.T) {
	const dockerfile = "ARG V\nFROM a AS build\nENV A=b\nrun make\nFROM b\nCOPY . .\n"
	all := []step{
		{"ARG V", "", 0},
		{"FROM a AS build", "build", 1},
		{"ENV A=b", "build", 0},
		{"run make", "build", 2},
		{"FROM b", "stage-1", 1},
		{"COPY . .", "stage-1", 2},
	}
	for _, tc := range []struct {
		name, file, content, target string
		want                        []step
	}{
		{"all stages", "Dockerfile", dockerfile, "", all},
		{"a target in another case", "Dockerfile", dockerfile, "BUILD", all[:4]},
		{"a lowercase file name", "dockerfile", dockerfile, "", all},
		{"BOM and CRLF", "Dockerfile", "\ufeff" + strings.ReplaceAll(dockerfile, "\n", "\r\n"), "", all},
		{"UTF-16", "Dockerfile", inUTF16(dockerfile), "", all},
		{"another frontend's syntax", "Dockerfile", "# syntax=example/frontend\nBAKE it\n", "", nil},
	} {
		got, err := readSteps(contextWith(t, tc.file, tc.content), "Dockerfile", tc.target)
		if err != nil || !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, %v; want %v", tc.name, got, err, tc.want)
		}
	}
}

func TestReadStepsNamesTheCause(t *testing.T) {
	dir := contextWith(t, "Dockerfile", "FROM a\nBAKE it\n")
	outside := "../" + filepath.Base(contextWith(t, "Outside", "FROM a\n")) + "/Outside"
	for name, want := range map[string]string{
		"Dockerfile": "on line 2: unknown instruction: BAKE",
		"Missing":    "Cannot locate specified Dockerfile: Missing",
		outside:      "Cannot locate",
	} {
		if _, err := readSteps(dir, name, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
	}
}
