# oapi-codegen v2.8.2: the released client.
package: client
output: client.gen.go
generate:
  models: true
  client: true
output-options:
  overlay: {path: overlay.yaml}
  skip-prune: true # BatchDocument is released, but no operation refers to it
  # This package is released, so the list is frozen.
  include-operation-ids: [
    listTopics, createTopic, describeTopic, ensureTopic, alterTopic, deleteTopic, listPartitions, addPartitions,
    describePartition, headPartition, getOffsets, readTopic, produceRecord, readTopics, produceBatch, readPartition,
    produceToPartition, trimPartition, reassignPartition, cancelReassignment, getRecord, headRecord, setFence,
    backupPoint, readCopy, beginPartitionRestore, restoreBatches, endPartitionRestore, listKeys, getKey, headKey,
    putKey, deleteKey, listGroups, describeGroup, deleteGroup, pollGroup, listTransactions, runTransaction,
    describeTransaction, abortTransaction, groupLag, groupOffsets, resetGroup, removeMember, describeCluster,
    describeLoad, backupCluster, knownCluster, beginRestore, endRestore, restoreTopic, describeNode, removeNode,
    drainNode, endDrain, moveController, electLeaders, whoAmI, logIn, logOutEverywhere, describeOIDCLogin,
    exchangeOIDCCode, listUsers, describeUser, createUser, alterUser, deleteUser, setPassword, listTokens, createToken,
    deleteToken, listACLs, createACL, deleteACLs, checkACL, listQuotas, alterQuota, describeSecurity, changeSecurity,
    livez, headLivez, readyz, headReadyz, metrics, openapi,
  ]
