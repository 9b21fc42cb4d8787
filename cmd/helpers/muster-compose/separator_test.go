package main

import (
	"maps"
	"runtime"
	"strings"
	"testing"
)

func TestSeparatorsInDotEnvEqualBlankLines(t *testing.T) {
	const (
		file   = "services: {web: {image: a, environment: {A: $A, B: $B, C: null}, volumes: ['~data:/a']}}"
		values = "SEPARATOR\nA=1\nSEPARATOR\nB='a \\ \\\\ \\n \\$ \"b\" $A $$\n==\n#'\nC=\"${A}\\\\\"\n"
	)
	for name, tt := range map[string]invocation{
		"default":      {files: tree{"compose.yaml": file, ".env": values}},
		"shell":        {files: tree{"compose.yaml": file, ".env": values}, env: "A=shell"},
		"subdirectory": {files: tree{"compose.yaml": file, ".env": values, "sub/other": ""}, dir: "sub"},
		"two":          {files: tree{".env": "SEPARATOR\nA=first\nCOMPOSE_FILE=sub/a.yaml", "sub/a.yaml": file, "sub/.env": values}},
		"flags":        {files: tree{"compose.yaml": file, "a.env": values, "b.env": "A=2$A"}, args: "--env-file a.env --env-file b.env"},
		"null device":  {files: tree{"compose.yaml": file, "a.env": values}, args: "--env-file /dev/null --env-file a.env"},
		"variable":     {files: tree{"compose.yaml": file, "a.env": values}, env: "COMPOSE_ENV_FILES=a.env"},
		"file flag":    {files: tree{"sub/a.yaml": file, "sub/.env": values}, args: "-f sub/a.yaml"},
	} {
		t.Run(name, func(t *testing.T) {
			config := func(separator string) outcome {
				i := tt
				i.files = maps.Clone(tt.files)
				for name, content := range i.files {
					i.files[name] = strings.ReplaceAll(content, "SEPARATOR", separator)
				}
				i.args += " -p shop config"
				return i.run(t)
			}
			got, want := config("=====\n :-)"), config("")
			if got.status != 0 || got.stdout != want.stdout {
				t.Errorf("got %+v\nwant %+v", got, want)
			}
		})
	}
}

func TestSeparatorsInDotEnvLeaveNoCopy(t *testing.T) {
	files := tree{"compose.yaml": shop, ".env": "=====\nPASSWORD=secret\n"}
	for args, wantStatus := range map[string]int{"ps -q": 0, "wait web": 3, "-p shop wait web": 3} {
		got := invocation{files: files, args: args}.run(t)
		if got.status != wantStatus || len(got.leftovers) > 0 {
			t.Errorf("%s: got %+v", args, got)
		}
	}
}

func TestSeparatorsInDotEnvLeaveNoCopyAfterABrokenPipe(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can open a deleted file again")
	}
	got := invocation{files: tree{"compose.yaml": shop, ".env": "=====\nPASSWORD=secret\n"}, args: "config", closesStdout: true}.run(t)
	if got.status == 0 || len(got.leftovers) > 0 {
		t.Errorf("got %+v", got)
	}
}

func TestSeparatorsInDotEnvHideNoError(t *testing.T) {
	for content, want := range map[string]string{"=====\nA=1\nb c=2\n": ".env: line 3: ", "=====\nA=${UNSET:?set it}\n": "set it"} {
		got := invocation{files: tree{"compose.yaml": shop, ".env": content}, args: "config"}.run(t)
		if got.status == 0 || !strings.Contains(got.stderr, want) {
			t.Errorf("%q: got %+v", content, got)
		}
	}
}

func TestSeparatorsInDotEnvWithAMissingComposeFile(t *testing.T) {
	files := tree{".env": "=====\nCOMPOSE_FILE=missing.yaml\nCOMPOSE_PROJECT_NAME=shop\n"}
	for args, want := range map[string]string{"stop": "/web/stop", "config": "missing.yaml"} {
		got := invocation{files: files, args: args}.run(t)
		if !strings.Contains(got.requests+got.stderr, want) {
			t.Errorf("%s: got %+v", args, got)
		}
	}
}
