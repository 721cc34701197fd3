package objstore

import (
	"bytes"
	"crypto/md5"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"hash"
	"hash/crc32"

	"github.com/minio/minio-go/v7"
)

// Every upload has a checksum, so that the store can reject damaged data. All stores verify MD5,
// but it takes more CPU time than sending the data. So a large object uses CRC-32C where that works.
const (
	minCRCBytes = 4 << 20
	crcHeader   = "X-Amz-Checksum-Crc32c"
)

func digest(h hash.Hash, parts [][]byte) string {
	for _, part := range parts {
		h.Write(part)
	}
	return base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func contentMD5(parts ...[]byte) string { return digest(md5.New(), parts) }

func withCRC(parts ...[]byte) minio.PutObjectOptions {
	sum := digest(crc32.New(crc32.MakeTable(crc32.Castagnoli)), parts)
	return minio.PutObjectOptions{DisableContentSha256: true, UserMetadata: map[string]string{crcHeader: sum}}
}

// checksum returns the Content-MD5, or else options with the CRC.
func (b *bucket) checksum(r *request, parts [][]byte) (md5 string, _ minio.PutObjectOptions) {
	if totalBytes(parts) >= minCRCBytes && b.verifiesCRC(r) {
		return "", withCRC(parts...)
	}
	return contentMD5(parts...), minio.PutObjectOptions{DisableContentSha256: true}
}

// verifiesCRC tests once that the store accepts a right CRC and rejects a wrong one. Some stores ignore the header.
func (b *bucket) verifiesCRC(r *request) bool {
	if known := b.crcVerified.Load(); known != nil {
		return *known
	}
	key, data := CheckPrefix+rand.Text(), []byte("checksum")
	put := func(summed []byte) error {
		_, err := b.client.PutObject(r, b.url.Bucket, b.url.Prefix+key, bytes.NewReader(data), int64(len(data)), "", "", b.encrypted(withCRC(summed)))
		return err
	}
	err, verifies := put(data), false
	if err == nil {
		err = put(data[1:])
		verifies = isChecksumMismatch(minio.ToErrorResponse(err).Code)
		_ = b.delete(r, key) // everything ignores such an object
	}
	if verifies || !errors.Is(b.explain(err, "s3:PutObject"), ErrUnavailable) {
		b.crcVerified.Store(&verifies)
	}
	return verifies
}

func isChecksumMismatch(code string) bool {
	return code == "BadDigest" || code == "XAmzContentChecksumMismatch"
}
