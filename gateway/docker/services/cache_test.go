package services

import "testing"

func TestCacheKeepsOneETagWithinSizeLimit(t *testing.T) {
	var c cache
	want := func(etag, key string, cached bool) {
		t.Helper()
		c.advance(etag)
		if _, ok := c.get(etag, key); ok != cached || c.bytes > cacheBytes {
			t.Errorf("%s at %q: cached = %v, want %v; %d bytes", key, etag, ok, cached, c.bytes)
		}
	}
	half := make([]byte, cacheBytes/2)
	c.put("", "a", half)
	want("", "a", false)
	want("1", "a", false)
	c.put("1", "a", half)
	want("1", "a", true)
	c.put("1", "b", half)
	want("1", "a", false)
	want("1", "b", true)
	want("2", "b", false)
	c.put("1", "b", half) // a slow request, from before the change
	want("2", "b", false)
}

func TestRecordingDiscardsOversizedResponse(t *testing.T) {
	var r recording
	for _, size := range []int{1, cacheBytes, 1} {
		if n, err := r.Write(make([]byte, size)); n != size || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
		}
	}
	if !r.tooLong || r.data != nil {
		t.Errorf("%d bytes are retained, want none", len(r.data))
	}
}
