package services

import (
	"testing"

	logspb "github.com/muster/muster/proto/logs/v1"
)

func TestFollowWarningIsWrittenAsTaskLine(t *testing.T) {
	var got string
	sink := logSink{follow: true, write: func(m *logspb.LogMessage) error {
		got += m.GetAttrs()["com.docker.swarm.task.id"] + " " + string(m.GetData())
		return nil
	}}
	sink.warn("early")
	err := sink.message(&logspb.LogMessage{TaskId: "t1", Data: []byte("hello\n")})
	sink.warn("late")
	if want := "t1 hello\nt1 muster: warning: early\nt1 muster: warning: late\n"; err != nil || got != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}
