generatorName: java
inputSpec: openapi.yaml
outputDir: java/client
globalProperties: {apiDocs: false, apiTests: false, modelDocs: false, modelTests: false}
additionalProperties:
  invokerPackage: chronik
  apiPackage: chronik.api
  modelPackage: chronik.model
  containerDefaultToNull: true # omit a list that was not set instead of sending an empty one
  useSingleRequestParameter: true # a builder instead of twenty arguments
  # A newer node can send error codes and fields that this client does not know.
  enumUnknownDefaultCase: true
  disallowAdditionalPropertiesIfNotPresent: false
