package objstore

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/chroniklog/chronik/server/internal/objects/storeurl"
)

const (
	maxPageKeys = 1000
	// completeTimeout is long because some stores copy all parts before they respond.
	completeTimeout = 15 * time.Minute
)

// bucket is the backend of s3 URLs.
type bucket struct {
	url         storeurl.URL
	client      *minio.Core
	transport   *http.Transport
	credentials *provider
	crcVerified atomic.Pointer[bool] // see verifiesCRC
}

func openBucket(u storeurl.URL) (*bucket, error) {
	transport, err := minio.DefaultTransport(u.TLS)
	if err != nil {
		return nil, err
	}
	transport.Proxy, transport.ResponseHeaderTimeout, transport.MaxIdleConnsPerHost = nil, 0, 128
	b := &bucket{url: u, transport: transport}
	if b.credentials, err = newProvider(u, transport); err != nil {
		return nil, err
	}
	o := &minio.Options{Creds: credentials.New(b.credentials), Secure: u.TLS, Region: u.Region, Transport: b, MaxRetries: 1}
	if u.PathStyle != nil {
		if o.BucketLookup = minio.BucketLookupDNS; *u.PathStyle {
			o.BucketLookup = minio.BucketLookupPath
		}
	}
	if b.client, err = minio.NewCore(u.Host, o); err != nil {
		return nil, fmt.Errorf("%w: the endpoint has no valid host name", storeurl.ErrInvalid)
	}
	b.client.SetS3EnableDualstack(strings.Contains(u.Host, ".dualstack."))
	return b, nil
}

// RoundTrip confines the client to the endpoint. For AWS it picks a host itself, and falls back to us-east-1.
func (b *bucket) RoundTrip(req *http.Request) (*http.Response, error) {
	if host := req.URL.Host; host != b.url.Host && host != b.url.Bucket+"."+b.url.Host {
		return nil, configError{fmt.Errorf("%s is not a known AWS endpoint for region %s: correct the region, and omit the endpoint",
			b.url.Host, b.url.Region)}
	}
	return b.transport.RoundTrip(req)
}

func (b *bucket) close() { b.transport.CloseIdleConnections() }

func (b *bucket) put(r *request, key string, parts [][]byte) error {
	body := &requestBody{request: r, data: slices.Clone(parts)}
	defer body.release()
	md5, options := b.checksum(r, parts)
	_, err := b.client.PutObject(r, b.url.Bucket, b.url.Prefix+key, body, totalBytes(parts), md5, "", b.encrypted(options))
	return b.explain(err, "s3:PutObject")
}

// encrypted is for the requests that begin an object. S3 rejects these headers in all others.
func (b *bucket) encrypted(o minio.PutObjectOptions) minio.PutObjectOptions {
	if b.url.Encryption != "" {
		o.ServerSideEncryption = encryption{b.url.Encryption, b.url.KMSKey}
	}
	return o
}

// encryption implements encrypt.ServerSide, whose own types lack aws:kms:dsse.
type encryption struct{ algorithm, key string }

func (encryption) Type() encrypt.Type { return encrypt.KMS }

func (e encryption) Marshal(h http.Header) {
	h.Set(encrypt.SseGenericHeader, e.algorithm)
	if e.key != "" {
		h.Set(encrypt.SseKmsKeyID, e.key)
	}
}

func totalBytes(parts [][]byte) (n int64) {
	for _, part := range parts {
		n += int64(len(part))
	}
	return n
}

// requestBody reports progress. The transport may still read it after the response, so it is
// released before the caller reuses the data.
type requestBody struct {
	request *request
	mu      sync.Mutex
	data    net.Buffers
}

func (b *requestBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	n, err := b.data.Read(p)
	b.mu.Unlock()
	if n == 0 {
		return 0, err
	}
	defer b.request.progress()
	return n, b.request.throttle(n)
}

func (b *requestBody) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = nil
}

func (b *bucket) get(r *request, key string, offset, length int64) (io.ReadCloser, int64, error) {
	var o minio.GetObjectOptions
	if length >= 0 {
		o.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	}
	body, info, _, err := b.client.GetObject(r, b.url.Bucket, b.url.Prefix+key, o)
	if err != nil {
		return nil, 0, b.explain(err, "s3:GetObject")
	}
	if info.Size < 0 {
		body.Close()
		return nil, 0, errors.New("the response has no Content-Length: check the proxies in front of the store")
	}
	return body, info.Size, nil
}

func (b *bucket) list(r *request, prefix, after string, limit int) (objects []Object, err error) {
	o := minio.ListObjectsOptions{Prefix: b.url.Prefix + prefix, Recursive: true, MaxKeys: min(limit, maxPageKeys), FetchOwner: new(false)}
	if after != "" {
		o.StartAfter = b.url.Prefix + after
	}
	for info := range b.client.ListObjectsIter(r, b.url.Bucket, o) {
		if info.Err != nil {
			return nil, b.explain(info.Err, "s3:ListBucket")
		}
		if strings.HasSuffix(info.Key, "/") { // a folder, as web consoles create them
			continue
		}
		r.progress()
		archived := info.StorageClass == "GLACIER" || info.StorageClass == "DEEP_ARCHIVE"
		objects = append(objects, Object{strings.TrimPrefix(info.Key, b.url.Prefix), info.Size, archived})
		if len(objects) == limit {
			break
		}
	}
	return objects, r.Err() // the iterator ends silently when it is canceled
}

func (b *bucket) delete(r *request, key string) error {
	return b.explain(b.client.RemoveObject(r, b.url.Bucket, b.url.Prefix+key, minio.RemoveObjectOptions{}), "s3:DeleteObject")
}

func (b *bucket) beginMultipart(r *request, key string) (multipart, error) {
	id, err := b.client.NewMultipartUpload(r, b.url.Bucket, b.url.Prefix+key, b.encrypted(minio.PutObjectOptions{}))
	if err != nil {
		return nil, b.explain(err, "s3:PutObject")
	}
	return &multipartUpload{bucket: b, object: Object{Key: key}, id: id}, nil
}

type multipartUpload struct {
	*bucket
	object Object
	id     string
	parts  []minio.CompletePart
}

func (m *multipartUpload) key() string { return m.url.Prefix + m.object.Key }

func (m *multipartUpload) addPart(r *request, data []byte) error {
	body, number := &requestBody{request: r, data: net.Buffers{data}}, len(m.parts)+1
	defer body.release()
	part, err := m.client.PutObjectPart(r, m.url.Bucket, m.key(), m.id, number, body, int64(len(data)),
		minio.PutObjectPartOptions{Md5Base64: contentMD5(data), DisableContentSha256: true})
	if err == nil {
		m.parts = append(m.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag})
		m.object.Size += int64(len(data))
	}
	return m.explain(err, "s3:PutObject")
}

func (m *multipartUpload) complete(r *request) error {
	r.idle.Reset(completeTimeout)
	_, err := m.client.CompleteMultipartUpload(r, m.url.Bucket, m.key(), m.id, m.parts, minio.PutObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchUpload { // an attempt whose response was lost may have succeeded
		r.progress()
		if found, err := m.list(r, m.object.Key, "", 1); err != nil || len(found) == 1 && found[0] == m.object {
			return err
		}
	}
	return m.explain(err, "s3:PutObject")
}

func (m *multipartUpload) abort(r *request) error {
	return m.explain(m.client.AbortMultipartUpload(r, m.url.Bucket, m.key(), m.id), "s3:AbortMultipartUpload")
}
