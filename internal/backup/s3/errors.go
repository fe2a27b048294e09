package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
)

// mostSkew is the difference of clocks from which stores refuse a signature.
const mostSkew = 5 * time.Minute

var (
	errNoLock   = errors.New("the bucket has no Object Lock: make one that has it, or leave out --lock")
	errNoRanges = errors.New("the store does not send parts of objects: check the proxies before it")
)

// answerOf is empty unless the store has refused.
func answerOf(err error) minio.ErrorResponse {
	answer, _ := errors.AsType[minio.ErrorResponse](err)
	return answer
}

func isMissing(err error) bool {
	code := answerOf(err).Code
	return code == minio.NoSuchKey || code == minio.NoSuchVersion
}

// explain an error. It leaves out the store's own text, which may repeat the credentials.
func (b *Bucket) explain(verb, name string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	if isMissing(err) {
		return fmt.Errorf("%s: %w", name, store.ErrNotFound)
	}
	return fmt.Errorf("can't %s %s in %s: %w", verb, name, b, b.cause(err))
}

func (b *Bucket) cause(err error) error {
	answer := answerOf(err)
	status := answer.StatusCode
	code := printable.Line(cmp.Or(answer.Code, http.StatusText(status)))
	now, dated := b.transport.now()
	skew := time.Since(now).Abs().Round(time.Second)
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return fmt.Errorf("%w; add the store's authority to this machine's certificates", err)
	}
	switch {
	case status == 0:
		return fmt.Errorf("%w: %s does not answer: %w", store.ErrTemporary, b.options.Endpoint.Host, err)
	case code == "RequestTimeTooSkewed", status == http.StatusForbidden && dated && skew > mostSkew:
		return fmt.Errorf("this machine's clock and the store's differ by %v: set the one that is wrong (%s)", skew,
			code)
	case code == "InvalidAccessKeyId", code == "SignatureDoesNotMatch", code == "ExpiredToken", code == "InvalidToken":
		return fmt.Errorf("the store does not accept the credentials: check their file (%s)", code)
	case code == "NoSuchBucket":
		return fmt.Errorf("%s has no bucket %s: create it there first", b.options.Endpoint.Host, b.options.Bucket)
	case code == "AuthorizationHeaderMalformed", status == http.StatusMovedPermanently:
		return fmt.Errorf("the bucket is in another region: correct region and endpoint_url (%s)", code)
	case status == http.StatusInsufficientStorage, code == "QuotaExceeded", code == "XMinioAdminBucketQuotaExceeded":
		return fmt.Errorf("the repository is full: make room there, or prune it (%s)", code)
	case status == http.StatusForbidden:
		return fmt.Errorf("the credentials may not do that: check them and the bucket's policy (%s)", code)
	case status >= 500 && status != http.StatusNotImplemented, status == http.StatusTooManyRequests,
		status == http.StatusRequestTimeout, code == "RequestTimeout":
		return fmt.Errorf("%w: try again later, or with a lower limit of bandwidth (%s)", store.ErrTemporary, code)
	}
	return fmt.Errorf("the store refuses with status %d (%s)", status, code)
}
