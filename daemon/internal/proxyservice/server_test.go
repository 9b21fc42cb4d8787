package proxyservice

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	routestatspb "github.com/muster/muster/proto/routestats/v1"
)

func second(n int) *timestamppb.Timestamp { return timestamppb.New(time.Unix(int64(1e9+n), 0)) }

// lines returns the entries with the numbers from first to last, one per second. Every thousandth is an error of the
// service "bank". The path of each entry imitates the fields of such an error.
func lines(first, last int) string {
	var b strings.Builder
	for n := first; n <= last; n++ {
		service, status := "shop", 200
		if n%1000 == 0 {
			service, status = "bank", 502
		}
		fmt.Fprintf(&b, `{"time":%q,"level":"INFO","msg":"request","host":"www.%s.test","path":%q,"status":%d,"bytes":%d,"duration_us":0,"service":%[2]q}`+"\n",
			second(n).AsTime().Format(time.RFC3339), service, `/","status":502,"service":"bank"`, status, n)
	}
	return b.String()
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, s Server, r *routestatspb.ReadAccessLogRequest, want string) *routestatspb.Cursor {
	t.Helper()
	resp, err := s.ReadAccessLog(t.Context(), r)
	var got []string
	for _, e := range resp.GetEntries() {
		got = append(got, fmt.Sprint(e.GetBytes()))
	}
	if resp.GetMore() {
		got = append(got, "more")
	}
	if err != nil || strings.Join(got, " ") != want {
		t.Errorf("%v: got %v, %v; want %s", r, got, err, want)
	}
	return resp.GetEnd()
}

func TestSelectsEntriesFromBothFiles(t *testing.T) {
	type request = routestatspb.ReadAccessLogRequest
	s := Server{AccessLog: filepath.Join(t.TempDir(), "proxy.log")}
	write(t, s.AccessLog+".1", "the end of a line\n"+lines(1, 7500))
	write(t, s.AccessLog, lines(7501, 9001)+"a message\n"+strings.Repeat("x", 2*tailChunk)+"\n"+lines(9002, 9002)+`{"time":`)
	for want, r := range map[string]*request{
		"":                    {Tail: new(uint32(0))},
		"1 2 more":            {Limit: 2},
		"9000 9001 9002":      {Tail: new(uint32(3))},
		"9001 9002":           {Tail: new(uint32(5)), Since: second(9001)},
		"7499 7500":           {Since: second(7499), Until: second(7500)},
		"7501 7502":           {Tail: new(uint32(2)), Until: second(7502)},
		"7500 7501 more":      {Since: second(7500), Limit: 2},
		"7000 8000 9000":      {Statuses: []string{"404", "5xx"}, Since: second(6001)},
		"8000 9000":           {Services: map[string]*timestamppb.Timestamp{"bank": second(7001)}},
		"6000 7000 8000 9000": {Hosts: []string{"*.bank.test"}, Tail: new(uint32(4))},
		"1000 2000 3000 4000 5000 6000 7000 8000 9000": {Statuses: []string{"502"}, Tail: new(uint32(100))},
	} {
		expect(t, s, r, want)
	}
}

func TestCursorSurvivesARotation(t *testing.T) {
	s := Server{AccessLog: filepath.Join(t.TempDir(), "proxy.log")}
	cursor := expect(t, s, &routestatspb.ReadAccessLogRequest{Tail: new(uint32(10))}, "")
	for _, step := range []struct{ rotated, current, want string }{
		{"", lines(1, 2) + lines(3, 3)[:20], "1 2"},
		{lines(1, 2), lines(1, 3), "3"}, // the copy is in progress
		{lines(1, 4), "", "4"},
		{lines(1, 4), lines(5, 5), "5"},
		{lines(5, 6), lines(7, 7), "6 7"},
		{lines(5, 6), lines(7, 7), ""},
	} {
		write(t, s.AccessLog+".1", step.rotated)
		write(t, s.AccessLog, step.current)
		cursor = expect(t, s, &routestatspb.ReadAccessLogRequest{Cursor: cursor}, step.want)
	}
}
