package flags

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/muster/muster/proto/device"
)

// GPUs is Docker's --gpus: COUNT, all, or count=, device=, driver= and capabilities=.
var GPUs = Kind[GPURequest]{"gpu-request", parseGPUs}

// GPURequest requests a number of GPUs, or specific GPUs by name.
type GPURequest struct {
	// Kind is the CDI kind of the GPUs, such as nvidia.com/gpu.
	Kind  string
	Count int64
	// Devices are fully qualified CDI names.
	Devices []string
}

const gpusForm = "must be a count, all or device=NAME[,NAME], optionally with driver=VENDOR, such as 2,driver=amd"

func parseGPUs(s string) (GPURequest, error) {
	// Docker requires quotes around a list. Here, an unquoted item continues the preceding key's list.
	values, key := make(map[string][]string), "count"
	for word := range strings.SplitSeq(strings.ReplaceAll(s, `"`, ""), ",") {
		if k, v, ok := strings.Cut(word, "="); ok {
			key, word = k, v
		}
		if key == "capabilities" && word != "gpu" {
			return GPURequest{}, errorf("must have no capabilities other than gpu: the node's CDI spec configures the GPU")
		}
		if !slices.Contains([]string{"count", "device", "driver", "capabilities"}, key) {
			return GPURequest{}, errorf("%s", gpusForm)
		}
		values[key] = append(values[key], word)
	}
	return gpuRequest(cmp.Or(strings.Join(values["driver"], ","), "nvidia"), values["count"], values["device"])
}

func gpuRequest(vendor string, count, names []string) (GPURequest, error) {
	if !strings.Contains(vendor, ".") {
		vendor += ".com"
	}
	r, ok := GPURequest{Kind: vendor + "/gpu"}, count == nil || names == nil
	switch amount := strings.Join(count, ","); {
	case names != nil:
	case count == nil:
		r.Count = 1 // as in Docker
	case amount == device.All:
		names = count
	default:
		n, err := strconv.ParseUint(amount, 10, 16)
		r.Count, ok = int64(n), err == nil && device.IsCDI(r.Kind+"="+device.All)
	}
	for _, name := range names {
		r.Devices = append(r.Devices, r.Kind+"="+name)
		ok = ok && device.IsCDI(r.Kind+"="+name)
	}
	if !ok {
		return GPURequest{}, errorf("%s", gpusForm)
	}
	return r, nil
}
