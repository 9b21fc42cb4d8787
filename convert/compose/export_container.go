package compose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// container returns the keys that a service and a pre_start step have in common. It also returns x,
// the x-muster mapping, which is already nested in the first result.
func (e *exporter) container(c *clusterpb.ContainerSpec, limits *clusterpb.Resources) (out, x mapping) {
	x = mapping{"readiness": encode(c.GetReadiness()), "startup": encode(c.GetStartup()), "cpuset_mems": limits.GetCpusetMems()}
	out = mapping{
		"image": c.GetImage(), "entrypoint": c.GetCommand(), "command": c.GetArgs(), "working_dir": c.GetDir(),
		"environment": map[string]string(types.NewMapping(c.GetEnv())), "labels": userLabels(c.GetLabels()),
		"user": c.GetUser(), "group_add": c.GetGroups(), "init": c.Init, "read_only": c.GetReadOnly(),
		"stop_signal": c.GetStopSignal(), "stop_grace_period": c.GetStopGracePeriod(), "oom_score_adj": c.GetOomScoreAdj(),
		"secrets": e.references(c, file.Secret), "configs": e.references(c, file.Config),
		extension: x,
	}
	out["volumes"], out["tmpfs"], x["pod_volumes"] = e.mounts(c)
	maps.Copy(out, exportSecurity(c, x))
	maps.Copy(out, exportExtraLimits(limits))
	return out, x
}

func (e *exporter) hook(c *clusterpb.ContainerSpec) mapping {
	limits, reserved, isInit := c.GetLimits(), c.GetReservations(), c.GetRole() == pod.Init
	out, x := e.container(c, limits)
	maps.Copy(out, mapping{
		"per_replica": isInit, "cpus": cores(limits), "pids_limit": limits.GetPids(),
		"mem_limit": size(limits.GetMemoryBytes()), "mem_reservation": size(reserved.GetMemoryBytes()),
	})
	maps.Copy(x, exportLifecycleHooks(c))
	maps.Copy(x, mapping{
		"name": c.GetName(), "sidecar": !isInit, "inherit": valueIf(isInit, false), "healthcheck": encode(c.GetHealth()),
		"tty": c.GetTty(), "stdin_open": c.GetStdin(), "cpu_reservation": cores(reserved),
	})
	return out
}

// exportSecurity returns the keys for a container's privileges on its node. A seccomp profile goes
// into x.
func exportSecurity(c *clusterpb.ContainerSpec, x mapping) mapping {
	var options []string
	if c.GetNoNewPrivileges() {
		options = append(options, "no-new-privileges")
	}
	if c.GetOpenPaths() {
		options = append(options, "systempaths="+spec.Unconfined)
	}
	if c.GetApparmor() != "" {
		options = append(options, "apparmor="+c.GetApparmor())
	}
	if c.GetSeccomp() == spec.Unconfined {
		options = append(options, "seccomp="+spec.Unconfined)
	} else {
		x["seccomp"] = c.GetSeccomp()
	}
	ulimits := make(mapping)
	for _, u := range c.GetUlimits() {
		ulimits[u.GetName()] = mapping{"soft": explicit{u.GetSoft()}, "hard": explicit{u.GetHard()}}
	}
	devices := each(c.GetDevices(), func(d *clusterpb.Device) mapping {
		return mapping{"source": d.GetPath(), "target": spec.DeviceTarget(d), "permissions": d.GetPermissions()}
	})
	return mapping{
		"privileged": c.GetPrivileged(), "cap_add": c.GetCapAdd(), "cap_drop": c.GetCapDrop(), "security_opt": options,
		"ulimits": ulimits, "devices": devices, "device_cgroup_rules": c.GetDeviceRules(),
	}
}

// exportExtraLimits returns the limits for which deploy.resources has no keys.
func exportExtraLimits(r *clusterpb.Resources) mapping {
	if r == nil {
		return nil
	}
	total := r.GetSwapBytes()
	if total > 0 {
		total += r.GetMemoryBytes()
	}
	blkio := mapping{"weight": r.GetBlkioWeight()}
	for _, b := range r.GetBlocks() {
		for key, rate := range blockRates(b) {
			if earlier, _ := blkio[key].([]any); *rate > 0 {
				blkio[key] = append(earlier, mapping{"path": b.GetPath(), "rate": *rate})
			}
		}
	}
	return mapping{
		"cpu_shares": r.GetCpuShares(), "cpuset": r.GetCpusetCpus(), "blkio_config": blkio,
		"memswap_limit": size(total), "mem_swappiness": r.Swappiness, "oom_kill_disable": r.GetOomKillDisable(),
	}
}

func (e *exporter) references(c *clusterpb.ContainerSpec, kind clusterpb.FileKind) (refs []any) {
	for _, ref := range c.GetFiles() {
		if ref.GetKind() == kind {
			refs = append(refs, mapping{
				"source":  e.refer(sectionOf(kind), ref.GetName()),
				"target":  cmp.Or(ref.GetTarget(), ref.GetName()),
				"uid":     valueIf(ref.GetUid() != 0, fmt.Sprint(ref.GetUid())),
				"gid":     valueIf(ref.GetGid() != 0, fmt.Sprint(ref.GetGid())),
				"mode":    valueIf(ref.Mode != nil, fmt.Sprintf("%#o", ref.GetMode())),
				extension: mapping{"writable": ref.GetWritable()},
			})
		}
	}
	return refs
}

func (e *exporter) mounts(c *clusterpb.ContainerSpec) (volumes, tmpfs, ofPod []any) {
	for _, m := range c.GetMounts() {
		out := mapping{"target": m.GetTarget(), "read_only": m.GetReadOnly()}
		switch from := m.GetSource().(type) {
		case *clusterpb.Mount_Pod:
			out["source"] = from.Pod.GetName()
			ofPod = append(ofPod, out)
			continue
		case *clusterpb.Mount_Volume:
			maps.Copy(out, e.volumeMount(from.Volume))
		case *clusterpb.Mount_Bind:
			b := from.Bind
			out["type"], out["source"] = "bind", b.GetSource()
			out["bind"] = mapping{"propagation": b.GetPropagation(), "recursive": b.GetRecursion(), "create_host_path": b.GetCreateSource()}
		case *clusterpb.Mount_Tmpfs:
			if len(from.Tmpfs.GetOptions()) > 0 { // the long syntax has no key for tmpfs options
				tmpfs = append(tmpfs, shortTmpfs(m))
				continue
			}
			out["type"], out["tmpfs"] = "tmpfs", mapping{"size": size(from.Tmpfs.GetSizeBytes()), "mode": from.Tmpfs.GetMode()}
		case *clusterpb.Mount_Image:
			out["type"], out["source"], out["image"] = "image", from.Image.GetImage(), mapping{"subpath": from.Image.GetSubpath()}
		}
		volumes = append(volumes, out)
	}
	return volumes, tmpfs, ofPod
}

// shortTmpfs is the inverse of readTmpfs.
func shortTmpfs(m *clusterpb.Mount) string {
	t := m.GetTmpfs()
	options := slices.Clone(t.GetOptions())
	if m.GetReadOnly() {
		options = append(options, "ro")
	}
	if t.GetSizeBytes() != 0 {
		options = append(options, fmt.Sprintf("size=%d", t.GetSizeBytes()))
	}
	if t.GetMode() != 0 {
		options = append(options, fmt.Sprintf("mode=%o", t.GetMode()))
	}
	return m.GetTarget() + ":" + strings.Join(options, ",")
}

func (e *exporter) volumeMount(m *clusterpb.VolumeMount) mapping {
	v := m.GetVolume()
	out := mapping{"type": "volume"}
	if name := v.GetName(); name != "" {
		// The stack has no volume object for a templated volume or a volume from docker stack deploy.
		// Declare such a volume from the spec in its mount.
		if stack.Of(v) == e.name && e.key("volumes", name) == "" {
			e.declareVolume(v, nil)
		}
		out["source"] = e.refer("volumes", name)
	}
	declared := e.volumes[v.GetName()]
	out["volume"] = mapping{"nocopy": m.GetNoCopy(), "subpath": m.GetSubpath(), "labels": changedEntries(v.GetLabels(), declared.GetLabels())}
	out[extension] = mapping{"driver_opts": changedEntries(v.GetOptions(), declared.GetOptions())}
	return out
}

// changedEntries returns the entries of the first map that are missing from the base map or have a different value
// there.
func changedEntries(all, base map[string]string) map[string]string {
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(key, s string) bool {
		old, ok := base[key]
		return ok && old == s
	})
	return all
}
