// The types that the JSDoc comments share. Only the type checker reads this file.

/** status.json, from Collector::status(). */
interface Status {
  overview: Polled<Overview>;
  activity: Polled<Activity>;
  doctor: Polled<{findings: Finding[], unexamined?: string[]}>;
  events: Polled<ClusterEvent[]>;
  quotas: Polled<Quota[]>;
  history: Sample[];
}

interface Polled<T> { value: T | null; age_ms: number | null; error: string }

interface Overview {
  about: {quorum: boolean, from_files: boolean};
  note: string;
  nodes: Peer[];
  volumes: Volume[];
  bricks: Brick[];
  clients: Client[];
  tasks: Task[];
  jobs: Job[];
}

interface Peer { name: string; address: string; role: string; state: 'up' | 'down' | 'unknown' }
interface Volume { name: string; started: boolean; snapshots?: Snapshots; mirroring?: Mirroring }
interface Client { id: string; volume: string; host: string; encryption: string }
interface Finding { severity: 'error' | 'warning'; node: string; what: string; mend: string }
interface ClusterEvent { time: string; node: string; type: string; data: Record<string, unknown> }

/** The totals are 0 if they are not known. */
interface Space { total_bytes: number; free_bytes: number }

/** `joined`: it is in sync, or as an arbiter has its vote. */
interface Replica { set: string; set_serves: boolean; arbiter: boolean; joined: boolean; role: string }

interface Brick extends Space {
  replica?: Replica;
  id: string; volume: string; host: string; path: string;
  state: 'up' | 'faulty' | 'down' | 'silent' | 'stopped';
  leaving: boolean; trouble: string; device: string;
  total_inodes: number; free_inodes: number;
}

interface QuotaGauge { used: number; hard_limit: number | null; soft_exceeded: boolean; hard_exceeded: boolean }
interface Quota { volume: string; path: string; bytes: QuotaGauge; objects: QuotaGauge; counting: boolean }

interface Snapshots {
  count: number; broken: number; age_s: Figure; bytes: number; inodes: number; schedule: string; missed: boolean;
}

/** What both sites know about a mirror. `name` is that of the volume at this site. */
interface MirrorLink { name: string; snapshot: string; lag_s: Figure; late: boolean; error: string }
interface Mirroring {
  mirrors: (MirrorLink & {volume: string; state: string; needs_repair: boolean; round?: {bytes_left: number}})[];
  followers: (MirrorLink & {key_name: string; bytes_left: number})[];
}
interface MirrorRow extends MirrorLink { peer: string; state?: string; needs_repair?: boolean; bytes_left: Figure }

interface Task {
  volume: string; kind: string; running: boolean; auto_commit: boolean;
  state: 'in progress' | 'completed' | 'stopped';
  files: number; bytes: number; bytes_left: number; seconds_left: number | null;
  waiting: number; failures: number; bricks_down: number;
}

/** `progress` is a text that has the other figures too. */
interface Job { volume: string; kind: string; brick: string; progress: string; done: Figure; seconds_left: Figure }

/** A number that may not be known. */
type Figure = number | null | undefined;

interface Rates { ops_per_s?: Figure; read_bytes_per_s?: Figure; written_bytes_per_s?: Figure; latency_us?: Figure }
interface Sample extends Rates { age_ms: number }
interface Activity { bricks: (Rates & {brick: string})[]; clients: (Rates & {client: string})[] }

/** A colour of style.css. */
type Tone = 'good' | 'warn' | 'bad' | 'idle' | 'accent' | 'second';
interface Verdict { text: string; tone: Tone }

interface Column<Row> {
  title: string;
  style: '' | 'name' | 'number';
  /** What the column is sorted by. It is also shown, unless there is a `cell`. */
  key: (row: Row) => string | Figure;
  cell?: (row: Row) => Node | string;
}

/** The part of Chart.js that the page uses. A build may lack the library. */
interface Chart { data: {datasets: object[]}; options: object; update(): void }
interface Window { Chart?: new (canvas: HTMLCanvasElement, config: {type: 'line', options: object}) => Chart }
