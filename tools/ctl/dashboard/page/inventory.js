// The tables of volumes, bricks, clients, quotas, snapshots and mirrors.
import {badge, bar, byId, element} from './dom.js';
import * as format from './format.js';
import {NEARLY_FULL, brickHealth, inodesUsed, isOnline, spaceOf, spaceUsed, volumeHealth} from './health.js';
import {Table} from './table.js';

const WORST_FIRST = ['bad', 'warn', 'accent', 'good', 'idle'];

/** @type {<Row>(title: string, key: (row: Row) => Figure, text: (value: Figure) => string) => Column<Row>} */
const numberColumn = (title, key, text) => ({title, style: 'number', key, cell: (row) => text(key(row))});

/** @type {<Row>(judge: (row: Row) => Verdict) => Column<Row>} */
const stateColumn = (judge) =>
  ({title: 'State', style: '', key: (row) => WORST_FIRST.indexOf(judge(row).tone), cell: (row) => badge(judge(row))});

/** @param {Figure} share */
const usageBar = (share) => bar(share, (share || 0) > NEARLY_FULL ? 'warn' : 'accent');

/** @type {Column<Space>[]} */
const SPACE_COLUMNS = [
  {title: 'Space used', style: 'number', key: spaceUsed, cell: (row) => usageBar(spaceUsed(row))},
  numberColumn('Free', (row) => row.total_bytes ? row.free_bytes : null, format.bytes),
  numberColumn('Size', (row) => row.total_bytes || null, format.bytes),
];

/** @type {Column<Rates>[]} */
const RATE_COLUMNS = [
  numberColumn('Operations', (row) => row.ops_per_s, format.perSecond),
  numberColumn('Read', (row) => row.read_bytes_per_s, format.bytesPerSecond),
  numberColumn('Written', (row) => row.written_bytes_per_s, format.bytesPerSecond),
  numberColumn('Latency', (row) => row.latency_us, format.microseconds),
];

/** @type {Column<Volume & Space & {bricks: Brick[]}>[]} */
const VOLUME_COLUMNS = [
  {title: 'Volume', style: 'name', key: (volume) => volume.name},
  stateColumn(volumeHealth),
  {title: 'Bricks up', style: 'number', key: ({bricks}) => `${bricks.filter(isOnline).length} / ${bricks.length}`},
  ...SPACE_COLUMNS,
];

/** @param {Brick} brick */
const nameOf = (brick) => `${brick.host}:${brick.path}`;

/** @param {Brick} brick */
const nameAndTrouble = (brick) =>
  element('div', nameOf(brick), element('div.muted', brick.trouble || (brick.replica ? brick.replica.role : '')));

/** @type {Column<Brick & Rates>[]} */
const BRICK_COLUMNS = [
  {title: 'Brick', style: 'name', key: nameOf, cell: nameAndTrouble},
  stateColumn(brickHealth),
  {title: 'Volume', style: 'name', key: (brick) => brick.volume},
  ...SPACE_COLUMNS,
  numberColumn('Inodes', inodesUsed, format.percent),
  ...RATE_COLUMNS,
];

/** @type {Column<Client & Rates>[]} */
const CLIENT_COLUMNS = [
  {title: 'Host', style: 'name', key: (client) => client.host},
  {title: 'Volume', style: 'name', key: (client) => client.volume},
  {title: 'Client', style: '', key: (client) => client.id.slice(0, 8)},
  {title: 'Encrypted', style: '', key: (client) => client.encryption},
  ...RATE_COLUMNS,
];

/** @type {(quota: Quota) => Verdict} */
function quotaHealth({bytes, objects, counting}) {
  if (bytes.hard_exceeded || objects.hard_exceeded) return {text: 'Full', tone: 'bad'};
  if (bytes.soft_exceeded || objects.soft_exceeded) return {text: 'Above soft limit', tone: 'warn'};
  return counting ? {text: 'Counting', tone: 'accent'} : {text: 'Within limits', tone: 'good'};
}

/** @param {Figure} count */
const countText = (count) => typeof count === 'number' ? count.toLocaleString('en') : '–';

/** @type {Column<Quota>[]} */
const QUOTA_COLUMNS = [
  {title: 'Directory', style: 'name', key: (quota) => quota.path},
  stateColumn(quotaHealth),
  {title: 'Volume', style: 'name', key: (quota) => quota.volume},
  numberColumn('Used', (quota) => quota.bytes.used, format.bytes),
  numberColumn('Limit', (quota) => quota.bytes.hard_limit, format.bytes),
  numberColumn('Objects', (quota) => quota.objects.used, countText),
  numberColumn('Object limit', (quota) => quota.objects.hard_limit, countText),
];

/** @type {(snapshots: Snapshots) => Verdict} */
function snapshotHealth({count, broken, missed}) {
  if (broken > 0) return {text: `${broken} broken`, tone: 'bad'};
  if (missed) return {text: 'Schedule missed', tone: 'warn'};
  return count > 0 ? {text: 'Intact', tone: 'good'} : {text: 'None', tone: 'idle'};
}

/** @type {Column<Snapshots & {volume: string}>[]} */
const SNAPSHOT_COLUMNS = [
  {title: 'Volume', style: 'name', key: (row) => row.volume},
  stateColumn(snapshotHealth),
  {title: 'Schedule', style: '', key: (row) => row.schedule},
  numberColumn('Snapshots', (row) => row.count, countText),
  numberColumn('Age of the newest', (row) => row.age_s, format.seconds),
  numberColumn('Space', (row) => row.bytes, format.bytes),
  numberColumn('Inodes', (row) => row.inodes, countText),
];

/** @type {(row: MirrorRow) => Verdict} */
function mirrorHealth(row) {
  if (row.state === 'promoted') return {text: 'Promoted', tone: 'idle'};
  if (row.late) return {text: 'Late', tone: 'bad'};
  if (row.state === 'stopped') return {text: 'Stopped', tone: 'warn'};
  if (row.error) return {text: 'Failing', tone: 'warn'};
  if (row.needs_repair) return {text: 'Files differ', tone: 'warn'};
  return row.lag_s === null ? {text: 'First copy', tone: 'accent'} : {text: 'Following', tone: 'good'};
}

/** @type {Column<MirrorRow>[]} */
const MIRROR_COLUMNS = [
  {title: 'Volume', style: 'name', key: (row) => row.name},
  stateColumn(mirrorHealth),
  {title: 'Mirror', style: 'name', key: (row) => row.peer},
  {title: 'Newest common snapshot', style: 'name', key: (row) => row.snapshot},
  numberColumn('Lag', (row) => row.state === 'promoted' ? null : row.lag_s, format.seconds),
  numberColumn('Left', (row) => row.bytes_left || null, format.bytes),
];

/** @type {(volume: Volume) => MirrorRow[]} */
const mirrorRows = ({mirroring}) => !mirroring ? [] : [
  ...mirroring.mirrors.map((each) =>
    ({...each, peer: `from ${each.volume}`, bytes_left: each.round ? each.round.bytes_left : null})),
  ...mirroring.followers.map((each) => ({...each, peer: `to ${each.key_name}`})),
];

export const quotaTable = new Table(byId('quotas'), 'quota', QUOTA_COLUMNS);
const volumeTable = new Table(byId('volumes'), 'volume', VOLUME_COLUMNS);
const snapshotTable = new Table(byId('snapshots'), 'volume', SNAPSHOT_COLUMNS);
const mirrorTable = new Table(byId('mirrors'), 'mirror', MIRROR_COLUMNS);
const brickTable = new Table(byId('bricks'), 'brick', BRICK_COLUMNS);
const clientTable = new Table(byId('clients'), 'client', CLIENT_COLUMNS);

/**
 * @param {Overview} overview
 * @param {Activity} activity
 * @param {string} filter words that a brick's name, volume or state must contain
 */
export function showInventory({volumes, bricks, clients}, activity, filter) {
  volumeTable.show(volumes.map((volume) => {
    const own = bricks.filter((brick) => brick.volume === volume.name);
    return {...volume, ...spaceOf(own), bricks: own};
  }));

  const withSnapshots = volumes.flatMap(({name, snapshots}) => snapshots ? [{...snapshots, volume: name}] : []);
  byId('snapshot-section').hidden = withSnapshots.length === 0;
  snapshotTable.show(withSnapshots);

  const mirrors = volumes.flatMap(mirrorRows);
  byId('mirror-section').hidden = mirrors.length === 0;
  mirrorTable.show(mirrors);

  const words = filter.toLowerCase().split(' ');
  const matching = bricks.filter((brick) => {
    const text = `${nameOf(brick)} ${brick.volume} ${brickHealth(brick).text}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
  const brickRates = new Map(activity.bricks.map((rates) => [rates.brick, rates]));
  brickTable.show(matching.map((brick) => ({...brickRates.get(`${brick.host}:${brick.path}`), ...brick})));

  const clientRates = new Map(activity.clients.map((rates) => [rates.client, rates]));
  clientTable.show(clients.map((client) => ({...clientRates.get(client.id), ...client})));
}
