package plan

import (
	"testing"

	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/raftstore/state"
)

func TestNewLoginReachesAnUnpreparedTask(t *testing.T) {
	for image, want := range map[string]string{"web": "login", "other.example/web": ""} {
		w := newWorld(t, addNode("n1")...)
		w.apply(addService("web", 80), addTask("a", "web", 80), state.AssignTask("a", "n1", nil))
		w.send("n1")

		old, _ := w.st.Service("web")
		put := addService("web", 80).GetPutService()
		put.Version = old.GetVersion()
		main := pod.Main(put.GetSpec().GetTask())
		main.Image, main.RegistryAuth = image, "login"
		w.apply(state.PutService(put))
		got := ""
		for _, a := range w.send("n1").GetTasks() {
			got = a.GetSources()[0].GetRegistryAuth()
		}
		if got != want {
			t.Errorf("the task got the login %q from a service with image %s, want %q", got, image, want)
		}
	}
}
