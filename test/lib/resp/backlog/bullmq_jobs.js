// The BullMQ application of faults/queue_backlog.bats, which describes its subcommands.
const assert = require('assert');
const crypto = require('crypto');
const {once} = require('events');
const fs = require('fs');
const {Queue, Worker} = require('bullmq');

const BATCH = 1000;
const connection = {url: process.env.REDIS_URL};
const queue = new Queue('jobs', {connection});
const digest = text => crypto.createHash('sha1').update(text).digest('hex');

function newJob(number) {
  const text = crypto.randomBytes(2250).toString('base64');
  return {name: 'job', data: {number, text, sum: digest(text)}, opts: {attempts: 2, delay: number % 2 * 1000}};
}

async function perform({data: {number, text, sum}, attemptsMade}) {
  assert.equal(digest(text), sum);
  const fails = number % 20 < 2 && attemptsMade === 0;
  fs.appendFileSync(fails ? 'failed' : 'done', `${number}\n`);
  if (fails) throw new Error('planned failure');
}

const commands = {
  async fill(first, end) {
    for (let at = first; at < end; at += BATCH)
      await queue.addBulk(Array.from({length: Math.min(BATCH, end - at)}, (_, i) => newJob(at + i)));
  },
  async work() {
    const worker = new Worker(queue.name, perform, {connection, concurrency: 10});
    await once(process, 'SIGTERM');
    await worker.close();
  },
  async purge(count) {
    assert.equal((await queue.clean(0, 0, 'completed')).length, count);
    assert.equal(await queue.getJobCountByTypes(), count);
    await queue.drain(true);
    assert.equal(await queue.getJobCountByTypes(), 0);
    await queue.obliterate();
  },
};
commands[process.argv[2]](...process.argv.slice(3).map(Number)).then(() => queue.close());
