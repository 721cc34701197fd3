package objstore

import (
	"cmp"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// configError is a permanent error that already says what to fix.
type configError struct{ error }

// explain translates an error of the client. permission is the one that the request needs.
// The original is never wrapped, because a response may repeat the request's credentials.
func (b *bucket) explain(err error, permission string) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[configError](err); ok {
		return e
	}
	if e, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return b.explainResponse(e, permission)
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	switch cause := b.credentials.redact(err.Error()); {
	case errors.Is(err, ErrUnavailable):
		return err
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return fmt.Errorf("%s: check the endpoint, or set SSL_CERT_FILE to the store's CA certificate", cause)
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%s does not use TLS: check the port, or use http:// in the endpoint", b.url.Host)
	case errors.As(err, new(*xml.SyntaxError)), errors.As(err, new(xml.UnmarshalError)):
		return fmt.Errorf("%w: the response of %s is not valid S3 XML; check the endpoint and its port", ErrUnavailable, b.url.Host)
	default:
		return fmt.Errorf("%w: %s; check that %s is reachable and is an S3 endpoint", ErrUnavailable, strings.TrimSuffix(cause, "."), b.url.Host)
	}
}

func (b *bucket) explainResponse(e minio.ErrorResponse, permission string) error {
	response := b.credentials.redact(e.Code)
	if e.XMLName.Local != "" {
		response = b.credentials.redact(fmt.Sprintf("%d %s", e.StatusCode, e.Code)) + " (" + b.credentials.redact(e.Message) + ")"
	}
	if e.StatusCode == 0 && e.XMLName.Local == "" { // the client has rejected the request or the response
		return fmt.Errorf("%s: check the bucket name, and that %s is an S3 endpoint", b.credentials.redact(e.Message), b.url.Host)
	}
	switch e.Code {
	case minio.NoSuchKey:
		if permission == "s3:GetObject" || permission == "s3:DeleteObject" {
			return fs.ErrNotExist
		}
		fallthrough // the client gives this code to any 404 without a body
	case minio.NoSuchBucket:
		return fmt.Errorf("%s has no bucket %q: create it, or correct the bucket or endpoint", b.url.Host, b.url.Bucket)
	case "InvalidAccessKeyId":
		return fmt.Errorf("the store does not know the access key ID: check %s", b.credentials)
	case "SignatureDoesNotMatch":
		return fmt.Errorf("the secret access key is wrong, or a proxy changed the request: check %s", b.credentials)
	case "ExpiredToken", "InvalidToken", "InvalidTokenId":
		return fmt.Errorf("the session token is invalid or has expired: renew %s", b.credentials)
	case "RequestTimeTooSkewed":
		return errors.New("this machine's clock differs too much from the store's: synchronize them")
	case "InvalidObjectState":
		return ErrArchived
	case "RequestTimeout", "IncompleteBody", "InternalError", "OperationAborted":
		return fmt.Errorf("%w: it responded with %s", ErrUnavailable, response)
	}
	switch status := e.StatusCode; {
	case status == http.StatusInsufficientStorage:
		return fmt.Errorf("the store is full: it responded with %s", response)
	case isChecksumMismatch(e.Code), isThrottling(e.Code),
		status >= 500 && status != http.StatusNotImplemented, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return fmt.Errorf("%w: it responded with %s", ErrUnavailable, response)
	case status == http.StatusForbidden, status == http.StatusUnauthorized:
		advice := ""
		if strings.HasPrefix(b.url.Encryption, "aws:kms") {
			advice = ", and kms:GenerateDataKey and kms:Decrypt on its key"
		} else if permission == "s3:PutObject" {
			advice = "; if its policy requires encryption, set encryption or kms_key in the URL"
		}
		return fmt.Errorf("the store responded with %s: check %s, and allow %s on the bucket%s", response, b.credentials, permission, advice)
	case e.Code == "InvalidPart" && b.url.PartBytes == 0:
		return fmt.Errorf("the store responded with %s: if it needs parts of equal size, set part_size in the URL", response)
	case e.Region != "" && e.Region != b.url.Region:
		return fmt.Errorf("the bucket is not in region %s: use region=%s", b.url.Region, b.credentials.redact(e.Region))
	case status/100 == 3:
		return errors.New("the store responded with a redirect, which is never followed: correct the endpoint or region")
	case status == http.StatusRequestEntityTooLarge:
		return fmt.Errorf("the request is too large: a proxy in front of the store must accept bodies of %d MiB, "+
			"and from nodes a little more than --object-store-object-bytes", cmp.Or(b.url.PartBytes, partBytes)>>20)
	case strings.Contains(e.Message, "HTTPS") && !b.url.TLS:
		return fmt.Errorf("%s requires TLS: use https:// in the endpoint", b.url.Host)
	case e.XMLName.Local == "":
		return fmt.Errorf("the request failed with %s: check the bucket name, and that %s is an S3 endpoint", response, b.url.Host)
	}
	return fmt.Errorf("the store responded with %s", response)
}

// isThrottling ignores the status, because S3 passes on the throttling of its key service as a 400.
func isThrottling(code string) bool {
	return slices.ContainsFunc([]string{"Throttl", "SlowDown", "TooManyRequests", "RequestLimitExceeded", "BandwidthLimitExceeded"},
		func(part string) bool { return strings.Contains(code, part) })
}
