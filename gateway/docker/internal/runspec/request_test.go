package runspec

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	dockerspec "github.com/moby/docker-image-spec/specs-go/v1"
	"github.com/moby/moby/api/types/container"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/gateway/docker/rest"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

// convert converts a request body that consists of the given fields and an image.
func convert(fields string) (*standalonepb.Spec, []string, error) {
	var r Request
	if err := rest.Unmarshal([]byte(`{"Image":"busybox",`+fields+`}`), &r); err != nil {
		return nil, nil, err
	}
	return Convert(r)
}

// compact returns a spec in the protobuf text format, with all spaces removed. The library deliberately varies the
// number of spaces.
func compact(spec *standalonepb.Spec) string {
	spec = proto.CloneOf(spec)
	spec.DockerConfig = nil
	return strings.ReplaceAll(prototext.MarshalOptions{}.Format(spec), " ", "")
}

var conversions = map[string]string{
	`"Cmd":"date"`:                 `args:"date"`,
	`"Entrypoint":[""]`:            `command:""`,
	`"Entrypoint":[],"Cmd":["sh"]`: `command:"" args:"sh"`,
	`"Env":["A","B=1"]`:            `env:"A" env:"B=1"`,
	`"StopTimeout":-5`:             `stop_grace_period:{seconds:-1}`,
	`"NetworkDisabled":true`:       `network_mode:NETWORK_MODE_NONE`,

	`"HostConfig":{"Binds":["/a:/b:ro,Z,rshared"]}`:           `target:"/b" read_only:true bind:{source:"/a" propagation:PROPAGATION_RSHARED create_source:true}`,
	`"Shell":"sh","HostConfig":{"CapAdd":"NET_ADMIN"}`:        `cap_add:"CAP_NET_ADMIN"`,
	`"HostConfig":{"CapDrop":"CHOWN"}`:                        `cap_drop:"CAP_CHOWN"`,
	`"HostConfig":{"IpcMode":"private"}`:                      `ipc_private:true`,
	`"HostConfig":{"Binds":["data:/b:nocopy"]}`:               `volume:{volume:{name:"data"} no_copy:true}`,
	`"Volumes":{"/b/":{}},"HostConfig":{"Binds":["data:/b"]}`: `mounts:{target:"/b" volume:{volume:{name:"data"}}}}`,
	`"Volumes":{"/b":{},"d:/b":{}}`:                           `mounts:{target:"/b" volume:{volume:{name:"d"}}}}`,
	`"Volumes":{"/b":{}}`:                                     `mounts:{target:"/b" volume:{volume:{}}}`,
	`"HostConfig":{"Tmpfs":{"/run/":"exec,uid=7"}}`:           `tmpfs_options:{key:"/run" value:"exec,uid=7"}`,

	`"HostConfig":{"Memory":8388608}`:                         `memory_bytes:8388608 swap_bytes:8388608`,
	`"HostConfig":{"Memory":8388608,"MemorySwap":-1}`:         `swap_bytes:-1`,
	`"HostConfig":{"Memory":8388608,"MemorySwap":8388608}`:    `limits:{memory_bytes:8388608}`,
	`"HostConfig":{"MemorySwappiness":-1,"PidsLimit":-1}`:     `limits:{}`,
	`"HostConfig":{"ExtraHosts":["a=::1","b:host-gateway"]}`:  `hosts:"::1 a" hosts:"host-gateway b"`,
	`"HostConfig":{"SecurityOpt":["seccomp=/etc/passwd"]}`:    `seccomp:"/etc/passwd"`, // not the content of that file
	`"HostConfig":{"MaskedPaths":[],"ReadonlyPaths":[]}`:      `open_paths:true`,
	`"HostConfig":{"PidMode":"host","IpcMode":"container:a"}`: `pid:NAMESPACE_MODE_HOST cgroupns:NAMESPACE_MODE_PRIVATE}`,

	`"HostConfig":{"DeviceRequests":[{"Count":2,"Capabilities":[["gpu"]]}]}`:         `devices:{path:"nvidia.com/gpu=0"} devices:{path:"nvidia.com/gpu=1"}`,
	`"HostConfig":{"DeviceRequests":[{"Driver":"amd","Count":-1}]}`:                  `devices:{path:"amd.com/gpu=all"}`,
	`"HostConfig":{"DeviceRequests":[{"Driver":"cdi","DeviceIDs":["a.com/b=c"]}]}`:   `devices:{path:"a.com/b=c"}`,
	`"HostConfig":{"PortBindings":{"53/udp":[{"HostIp":"::1","HostPort":"80-90"}]}}`: `ports:{protocol:"udp" target:53 host_ip:"::1" published:80 published_end:90}`,
	`"HostConfig":{"PortBindings":{"80":[]}}`:                                        `ports:{protocol:"tcp" target:80}`,

	`"MacAddress":"02:00:00:00:00:01","HostConfig":{"Links":["/db:/web/sql"]}`:                             `endpoints:{network:"bridge" mac_address:"02:00:00:00:00:01" links:"db:sql"}`,
	`"HostConfig":{"NetworkMode":"default"},"NetworkingConfig":{"EndpointsConfig":{"default":{}}}`:         `endpoints:{network:"bridge"}`,
	`"HostConfig":{"NetworkMode":"b"},"NetworkingConfig":{"EndpointsConfig":{"a":null,"b":{}}}`:            `endpoints:{network:"b"} endpoints:{network:"a"}`,
	`"HostConfig":{"NetworkMode":"container:a"},"NetworkingConfig":{"EndpointsConfig":{"container:a":{}}}`: `NETWORK_MODE_CONTAINER network_container:"a" runtime`,
}

func TestConvert(t *testing.T) {
	for fields, want := range conversions {
		spec, warnings, err := convert(fields)
		if err != nil || len(warnings) > 0 {
			t.Errorf("%s: %v, warnings %q", fields, err, warnings)
		} else if got := compact(spec); !strings.Contains(got, strings.ReplaceAll(want, " ", "")) {
			t.Errorf("%s:\n%s\ndoes not contain %s", fields, got, want)
		}
	}
}

func TestConvertRejects(t *testing.T) {
	for fields, want := range map[string]string{
		`"WorkingDir":"srv"`:                     "needs to be an absolute path",
		`"ExposedPorts":{"80/icmp":{}}`:          "invalid port specification",
		`"HostConfig":{"Binds":["/a:b"]}`:        "invalid volume specification",
		`"HostConfig":{"Binds":["/a:/b:ro,rw"]}`: "invalid mode",
		`"HostConfig":{"Binds":["a:/b:shared"]}`: "invalid mode",

		`"User":"1:2147483648"`:                "uids and gids must be in range",
		`"HostConfig":{"Tmpfs":{"b":""}}`:      "mount path must be absolute",
		`"HostConfig":{"Tmpfs":{"//":""}}`:     "destination can't be '/'",
		`"HostConfig":{"CpusetCpus":"1-42,,"}`: "Invalid value 1-42,, for cpuset cpus",

		`"HostConfig":{"Devices":[{"PathOnHost":"/etc"}]}`: `"/etc": not a device node`,
		`"HostConfig":{"LogConfig":{"Type":"splunk"}}`:     "failed to initialize logging driver",

		`"HostConfig":{"LogConfig":{"Config":{"color":"red"}}}`:                  "unknown log opt",
		`"HostConfig":{"Binds":["/a:/b"],"Tmpfs":{"/b/":""}}`:                    "Duplicate mount point: /b",
		`"HostConfig":{"NetworkMode":"container:a","PublishAllPorts":true}`:      "conflicting options",
		`"HostConfig":{"NetworkMode":"host","Links":["a"]}`:                      "conflicting options: host type networking",
		`"NetworkingConfig":{"EndpointsConfig":{"host":{},"a":{}}}`:              "cannot be combined",
		`"Volumes":{"/b":{}},"HostConfig":{"VolumeDriver":"nfs"}`:                "VolumeDriver",
		`"HostConfig":{"LogConfig":{"Type":"asdf"}}`:                             "no log driver named 'asdf'",
		`"HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":"70000"}]}}`:        "invalid port specification",
		`"HostConfig":{"DeviceRequests":[{"Count":1,"Capabilities":[["tpu"]]}]}`: "could not select device driver",
	} {
		if _, _, err := convert(fields); err == nil || rest.ErrorOf(err).Status != http.StatusBadRequest || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want 400 with %q", fields, err, want)
		}
	}
}

func TestInvalidMountsHaveDockersMessages(t *testing.T) {
	const withOptions = `"Type":"volume","Target":"/a","VolumeOptions":{"DriverConfig":{"Options":`
	for entry, want := range map[string]string{
		`"Type":"cluster","Target":"/a"`:                  "mount type unknown",
		`"Type":"volume"`:                                 "Target must not be empty",
		`"Type":"bind","Target":"/a"`:                     "Source must not be empty",
		`"Type":"tmpfs","Target":"/a","Source":"b"`:       "Source must not be specified",
		`"Type":"tmpfs","Target":"/a","VolumeOptions":{}`: "VolumeOptions must not be specified",
		withOptions + `{"speed":"1"}}}`:                   `invalid option: "speed"`,
		withOptions + `{"type":"nfs"}}}`:                  `missing required option: "device"`,
		withOptions + `{"size":"1g"}}}`:                   "<nil>",
		`"Type":"Volume","Target":"/a"`:                   "<nil>",
	} {
		if _, _, err := convert(`"HostConfig":{"Mounts":[{` + entry + `}]}`); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", entry, err, want)
		}
	}
}

func TestUpdateRejectsASecondCPULimit(t *testing.T) {
	s := Settings{HostConfig: container.HostConfig{Resources: container.Resources{NanoCPUs: 1e9}}}
	for _, r := range []container.Resources{{CPUQuota: 50000}, {CPUPeriod: 50000}} {
		_, _, err := Update(s, UpdateRequest{UpdateConfig: container.UpdateConfig{Resources: r}})
		if err == nil || rest.ErrorOf(err).Status != http.StatusConflict {
			t.Errorf("quota %d, period %d: %v, want 409", r.CPUQuota, r.CPUPeriod, err)
		}
	}
}

func TestStoredSettingsHaveNoCredentials(t *testing.T) {
	spec, _, err := convert(`"authconfig":{"password":"s3cret"},"HostConfig":{"LogConfig":{"Type":"otlp","Config":{"otlp-headers":"a=s3cret","tag":"x"}}}`)
	if stored := string(spec.GetDockerConfig()); err != nil || strings.Contains(stored, "s3cret") || !strings.Contains(stored, `"tag":"x"`) {
		t.Errorf("stored %s: %v", stored, err)
	}
}

func TestOnlyAnExplicitJSONFileCopiesTheLog(t *testing.T) {
	for config, want := range map[string]string{
		`{}`: "local", `{"Config":{"max-size":"1m"}}`: "local", `{"Config":{"compress":"false"}}`: "json-file", `{"Type":"json-file"}`: "json-file",
	} {
		spec, _, err := convert(`"HostConfig":{"LogConfig":` + config + `}`)
		if shown, _ := Stored(spec); err != nil || spec.GetTask().GetLog().GetName() != want || shown.HostConfig.LogConfig.Type != "json-file" {
			t.Errorf("%s: driver %v, shown as %v: %v; want %s", config, spec.GetTask().GetLog(), shown.HostConfig.LogConfig, err, want)
		}
	}
}

func TestUpdate(t *testing.T) {
	for body, want := range map[string]string{
		`{"CpuShares":512}`:                      `memory_bytes:8388608pids:5swap_bytes:8388608cpu_shares:512`,
		`{"Memory":12582912,"PidsLimit":0}`:      `memory_bytes:12582912swap_bytes:4194304}`,
		`{"Memory":33554432}`:                    "update the memoryswap at the same time",
		`{"RestartPolicy":{"Name":"always"}}`:    `restart:{condition:CONDITION_ALWAYS}`,
		`{"RestartPolicy":{"Name":"sometimes"}}`: "invalid restart policy",
	} {
		created, _, _ := convert(`"HostConfig":{"Memory":8388608,"PidsLimit":5}`)
		settings, _ := Stored(created)
		var r UpdateRequest
		if err := rest.Unmarshal([]byte(body), &r); err != nil {
			t.Fatal(err)
		}
		if spec, _, err := Update(settings, r); err != nil && !strings.Contains(err.Error(), want) || err == nil && !strings.Contains(compact(spec), want) {
			t.Errorf("%s: %v, %v, want %s", body, spec, err, want)
		}
	}
}

func TestWithImage(t *testing.T) {
	var image dockerspec.DockerOCIImageConfig
	err := json.Unmarshal([]byte(`{"User":"7","Env":["A=1","B=2"],"Entrypoint":["init"],"Cmd":["serve"],"Healthcheck":{"Test":["CMD","true"],"Retries":3}}`), &image)
	if err != nil {
		t.Fatal(err)
	}
	got := WithImage(container.Config{Env: []string{"B"}, Entrypoint: []string{""}, Healthcheck: &container.HealthConfig{Interval: time.Second}}, image)
	got.Labels, got.ExposedPorts = nil, nil
	want := container.Config{
		User: "7", Env: []string{"B", "A=1"}, Entrypoint: []string{},
		Healthcheck: &container.HealthConfig{Test: []string{"CMD", "true"}, Interval: time.Second, Retries: 3},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestImageCannotNameAVolume(t *testing.T) {
	var image dockerspec.DockerOCIImageConfig
	image.Volumes = map[string]struct{}{"/a": {}, "d:/b": {}}
	got := WithImage(container.Config{Volumes: map[string]struct{}{"e:/c": {}}}, image).Volumes
	want := map[string]struct{}{"/a": {}, "e:/c": {}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// FuzzConvert checks that a body is either rejected, or can be sent to the node and read back.
func FuzzConvert(f *testing.F) {
	for fields := range conversions {
		f.Add(fields)
	}
	f.Fuzz(func(t *testing.T, fields string) {
		if spec, _, err := convert(fields); err == nil {
			_, err := proto.Marshal(spec)
			if _, ok := Stored(spec); err != nil || !ok {
				t.Errorf("%v: %v", spec, err)
			}
		}
	})
}
