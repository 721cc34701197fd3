# oapi-codegen v2.8.2: the control plane's types, router glue and strict server.
# The data plane and the operations endpoints are written by hand.
package: gen
output: control.gen.go
generate:
  models: true
  chi-server: true
  strict-server: true
output-options:
  skip-prune: false
  nullable-type: false
  # This package is released, so the list is frozen: new operations have plain handlers (see api/routes.go).
  include-operation-ids: [
    listTopics, createTopic, describeTopic, ensureTopic, alterTopic, deleteTopic, listPartitions, addPartitions,
    describePartition, headPartition, reassignPartition, cancelReassignment, listGroups, describeGroup, deleteGroup,
    groupLag, groupOffsets, resetGroup, removeMember, describeCluster, describeLoad, backupCluster, knownCluster,
    beginRestore, endRestore, restoreTopic, describeNode, removeNode, drainNode, endDrain, moveController, electLeaders,
    whoAmI, logIn, logOutEverywhere, describeOIDCLogin, exchangeOIDCCode, listUsers, describeUser, createUser,
    alterUser, deleteUser, setPassword, listTokens, createToken, deleteToken, listACLs, createACL, deleteACLs, checkACL,
    listQuotas, alterQuota, describeSecurity, changeSecurity,
  ]
