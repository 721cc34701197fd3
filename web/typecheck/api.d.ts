// The fields of the API's responses (see openapi.yaml) that the type-checked scripts read.
declare namespace API {
  interface Problem { status?: number; code?: string; detail: string; parameter?: string; retryable?: boolean }
  interface Node { id: number; alive: boolean; http?: string; kafka?: string; down_since?: string }
  interface Cluster { node_id: number; nodes: Node[]; trace_url?: string }
  interface Partition { partition: number; leader?: number; last_stable_offset: number; high_watermark: number }
  interface Header { name: string; value: string | null; encoding?: string }
  interface Record { value: string | null; headers: Header[] }
  interface GroupSummary { group: string; lag: number }
  interface GroupPartition { topic: string; partition: number; lag: number; committed?: number; log_start_offset?: number }
  interface Group extends GroupSummary { partitions: GroupPartition[] }
  interface Transaction { state: string; started: number }
}
