//! A schedule in which a node is slow to learn of a change of access.

use highwater_proto::v1;

use super::clocks::run_prepared;
use crate::world::World;

/// Too short for the node to be fenced, and long enough for the others to commit a change.
const PAUSE_MS: u64 = 400;

fn prepare(world: &mut World) -> Option<()> {
    let is_ready = world.form() && world.until("all nodes have caught up", World::have_caught_up);
    is_ready.then_some(())
}

#[test]
fn a_new_user_is_known_at_every_node_when_the_call_returns() {
    run_prepared(prepare, |world| {
        let is_controller = |host: &crate::host::Host| host.controller().is_some_and(|led| led.is_leader);
        let controller = world.hosts.iter().find(|host| is_controller(host))?.machine;
        let slow = world.hosts.iter().find(|host| !is_controller(host))?.machine;
        let now = world.now;
        world.host(slow).hold(now);
        let request = v1::CreateUserRequest { name: "ops".into(), password: "a long password".into(), admin: true };
        let call = world.begin_call(controller, |node| async move { node.client.create_user(request).await })?;
        let has_returned = world.within(PAUSE_MS, |_| call.is_finished());
        assert!(!has_returned, "the call has returned while machine {slow} does not know the user");
        let now = world.now;
        world.host(slow).release(now);
        world.end_call(call)?.unwrap();
        assert!(world.hosts.iter().all(|host| host.router().unwrap().image().user("ops").is_some()));
        Some(())
    });
}
