package imageconfig

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/containerd/errdefs"
	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
)

const base = `{"Env":["PATH=/bin"],"Cmd":["sh"],"WorkingDir":"/srv","Labels":{"a":"1"}}`

func parse(t *testing.T, documents ...string) (c dockerspec.DockerOCIImageConfig) {
	t.Helper()
	for _, d := range documents {
		if err := json.Unmarshal([]byte(d), &c); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestApply(t *testing.T) {
	for change, want := range map[string]string{
		`CMD ["a", "$b"]`:                     `{"Cmd":["a","$b"]}`,
		`cmd echo "$b"`:                       `{"Cmd":["/bin/sh","-c","echo \"$b\""]}`,
		`ENTRYPOINT ["a"]`:                    `{"Entrypoint":["a"],"Cmd":null}`,
		"CMD [\"b\"]\n# c\nENTRYPOINT []":     `{"Entrypoint":[],"Cmd":["b"]}`,
		"ENV PATH=/x:$PATH \\\n B=\"$PATH \"": `{"Env":["PATH=/x:/bin","B=/bin "]}`,
		`ENV A two  ${B:-words} '$C' \$`:      `{"Env":["PATH=/bin","A=two  words $C $"]}`,
		`LABEL "b c"=${PATH:+set} a=`:         `{"Labels":{"a":"","b c":"set"}}`,
		`EXPOSE 80 53-54/UDP`:                 `{"ExposedPorts":{"80/tcp":{},"53/udp":{},"54/udp":{}}}`,
		"VOLUME [\"/a b\"]\nVOLUME /c $PATH":  `{"Volumes":{"/a b":{},"/c":{},"/bin":{}}}`,
		"WORKDIR app\nUSER 1:2":               `{"WorkingDir":"/srv/app","User":"1:2"}`,
		"WORKDIR /app\nSTOPSIGNAL SIGINT":     `{"WorkingDir":"/app","StopSignal":"SIGINT"}`,
		`ONBUILD RUN make`:                    `{"OnBuild":["RUN make"]}`,
		`HEALTHCHECK NONE`:                    `{"Healthcheck":{"Test":["NONE"]}}`,
		`HEALTHCHECK --timeout=1ms CMD ["a"]`: `{"Healthcheck":{"Test":["CMD","a"],"Timeout":1000000}}`,
		`HEALTHCHECK --retries=2 CMD a b`:     `{"Healthcheck":{"Test":["CMD-SHELL","a b"],"Retries":2}}`,
	} {
		before := parse(t, base)
		if got, err := Apply(before, []string{change}); err != nil || !reflect.DeepEqual(got, parse(t, base, want)) {
			t.Errorf("%s: %+v, %v; want %s", change, got, err, want)
		}
		if !reflect.DeepEqual(before, parse(t, base)) {
			t.Errorf("%s modified its argument", change)
		}
	}
}

func FuzzApply(f *testing.F) {
	for _, bad := range []string{
		"RUN make", "CMD", "ENV A", "ENV =1", "ENV A=1 B", `ENV A="1`, "ENV A=${B", "ENV A=${B%c}", "EXPOSE 65536", "EXPOSE 2-1", "EXPOSE 1/ip",
		`VOLUME [""]`, "STOPSIGNAL NONE", "ONBUILD from a", "HEALTHCHECK a", "HEALTHCHECK CMD []", "HEALTHCHECK --a=1s CMD a", "HEALTHCHECK --timeout=1 CMD a",
	} {
		if _, err := Apply(dockerspec.DockerOCIImageConfig{}, []string{bad}); err == nil {
			f.Errorf("%s was accepted", bad)
		}
		f.Add(bad)
	}
	f.Fuzz(func(t *testing.T, change string) {
		if _, err := Apply(parse(t, base), []string{change}); err != nil && !errdefs.IsInvalidArgument(err) {
			t.Errorf("%q: %v, want InvalidArgument", change, err)
		}
	})
}
