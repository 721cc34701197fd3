package forward

import (
	"context"

	"github.com/chroniklog/chronik/storage/plog"
)

// StoreChecker is a Groups that also tests the node's object store. It encodes its requests and responses itself.
type StoreChecker interface {
	ServeStoreCheck(ctx context.Context, request []byte) (response []byte, err error)
}

var checkStore = Method[[]byte, []byte]{112, ErrUnreachable, blob, blob, onGroups(StoreChecker.ServeStoreCheck), false}

// CheckStore calls the node's StoreChecker.ServeStoreCheck.
func (c *Client) CheckStore(ctx context.Context, request []byte) ([]byte, error) {
	return checkStore.There(ctx, c, plog.ID{}, request)
}

// ContinuousBackup is a Groups that also uploads logs and creates restore points. It encodes its requests and responses itself.
type ContinuousBackup interface {
	ServeContinuousBackup(ctx context.Context, request []byte) (response []byte, err error)
}

var continuousBackup = Method[[]byte, []byte]{113, ErrUnreachable, blob, blob, onGroups(ContinuousBackup.ServeContinuousBackup), false}

// ContinuousBackup calls the node's ContinuousBackup.ServeContinuousBackup.
func (c *Client) ContinuousBackup(ctx context.Context, request []byte) ([]byte, error) {
	return continuousBackup.There(ctx, c, plog.ID{}, request)
}
