package s3

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// A transport gives up on silent connections, and learns the store's time from its answers.
type transport struct {
	inner *http.Transport

	mu sync.Mutex
	// date is that of the last answer, and heard is when it came.
	date, heard time.Time
}

func newTransport(patience time.Duration) *transport {
	dialer := &net.Dialer{Timeout: patience}
	return &transport{inner: &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return impatient{c, patience}, nil
		},
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     patience / 4,
		DisableCompression:  true,
	}}
}

func (t *transport) RoundTrip(q *http.Request) (*http.Response, error) {
	answer, err := t.inner.RoundTrip(q)
	if err != nil {
		return nil, err
	}
	if date, err := http.ParseTime(answer.Header.Get("Date")); err == nil {
		t.mu.Lock()
		t.date, t.heard = date, time.Now()
		t.mu.Unlock()
	}
	return answer, nil
}

func (t *transport) now() (_ time.Time, known bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.date.Add(time.Since(t.heard)), !t.date.IsZero()
}

// An impatient connection fails when no byte has passed in either direction for some time. A limit for whole requests
// would end slow uploads that do make progress.
type impatient struct {
	net.Conn
	patience time.Duration
}

func (c impatient) Read(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.patience)) // it fails only if the read does
	return c.Conn.Read(b)
}

func (c impatient) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.patience))
	return c.Conn.Write(b)
}
