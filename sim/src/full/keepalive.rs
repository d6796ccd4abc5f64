//! TCP keepalive, with which an idle stream notices that its peer has lost power or is unreachable.

use super::{
    connection::{ConnectionKey, Control, Keepalive, KeepaliveTimer, SocketState},
    core::{Core, Event},
    decode::End,
};
use std::{io::ErrorKind, time::Duration};

impl Core {
    pub(super) fn set_keepalive(&mut self, key: ConnectionKey, end: End, new: Option<Keepalive>) {
        if let Some(old) = self.open_side(key, end).keepalive.take() {
            self.event_queue.cancel(old.next_check);
        }
        if let Some(options) = new {
            self.schedule_keepalive(key, end, options, self.now, options.idle);
        }
    }

    /// Sends a probe or fails the stream if that is due, and schedules the next check.
    pub(super) fn check_keepalive(&mut self, key: ConnectionKey, end: End) {
        let Some(side) = self.connections.side(key, end) else {
            return;
        };
        let (Some(timer), SocketState::Open) = (side.keepalive.take(), side.presence) else {
            return;
        };

        let options = timer.options;
        let silence = Duration::from_nanos(self.now - side.last_received_at.max(timer.enabled_at));
        let delay = if silence < options.idle {
            options.idle - silence
        } else if silence < options.idle + options.interval * options.probes {
            self.send_control(key, end, Control::Probe);
            options.interval
        } else {
            return self.fail_connection(key, end, ErrorKind::TimedOut);
        };
        self.schedule_keepalive(key, end, options, timer.enabled_at, delay);
    }

    fn schedule_keepalive(
        &mut self,
        key: ConnectionKey,
        end: End,
        options: Keepalive,
        enabled_at: u64,
        delay: Duration,
    ) {
        let at = self.after(delay);
        let next_check = self.event_queue.insert(at, Event::Keepalive { key, end });
        self.open_side(key, end).keepalive = Some(Box::new(KeepaliveTimer {
            options,
            enabled_at,
            next_check,
        }));
    }
}
